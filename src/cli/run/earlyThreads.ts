/** Starts the database worker threads early, so that they load their modules in parallel with the main thread. */
import { CHAIN_WORKER } from "../../storage/chain/chainStore.ts";
import { DERIVED_WORKER } from "../../storage/derived/derivedStore.ts";
import { prespawnThread } from "../../storage/threadStart.ts";

prespawnThread(CHAIN_WORKER);
prespawnThread(DERIVED_WORKER);
