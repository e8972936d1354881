/** Lets the threads of the databases load their code while the main thread loads its own. */
import { CHAIN_WORKER } from "../../storage/chain/chainStore.ts";
import { DERIVED_WORKER } from "../../storage/derived/derivedStore.ts";
import { prepareThread } from "../../storage/threadStart.ts";

prepareThread(CHAIN_WORKER);
prepareThread(DERIVED_WORKER);
