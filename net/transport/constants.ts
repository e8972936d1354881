/** Times and limits of routing, with their reasons. */

/**
 * Cost added per link to a route's metric, on top of the smoothed round-trip time, ms. It is high because a relay may
 * fail or be busy, which is detected late. So a detour replaces a direct link only if it is faster by more than this
 * cost. Round-trip times of busy machines vary by about as much.
 */
export const HOP_COST_MS = 150;
/** Maximum cost of a link whose pings are answered, ms. */
export const LINK_COST_MAX_MS = 1_000;
/**
 * Extra cost of a link to a non-producer, ms. Anybody can run such a node and advertise short routes, so routes through
 * producers are preferred. Twenty such links in a row still have a finite metric.
 */
export const FOLLOWER_COST_MS = 2_000;
/** Round-trip time from which a link is treated as not answering pings, ms. */
export const UNANSWERED_RTT_MS = 1_000;
/**
 * Cost of a link whose pings get no answer, ms. Routes avoid it long before the pings time out, even through followers.
 */
export const UNANSWERED_COST_MS = 5_000;
/** Metric of an unreachable producer. */
export const INFINITE_METRIC = 65_535;

/**
 * Route hysteresis: a route replaces the current one only if it is better by this fraction of the metric and by this
 * many ms. The fraction applies to at most {@link SHARED_METRIC_MAX_MS}, because the fixed extra cost of followers adds
 * no variation.
 */
export const HYSTERESIS_SHARE = 0.2;
export const HYSTERESIS_MS = 5;
export const SHARED_METRIC_MAX_MS = 1_000;
/** A metric that has changed by this share and by this many ms is announced at once. */
export const TRIGGERED_UPDATE_SHARE = 0.25;
export const TRIGGERED_UPDATE_MS = 10;

/** Interval of complete route updates, ms. These repair lost updates; changes are announced at once. */
export const ROUTE_UPDATE_INTERVAL_MS = 5_000;
/** Time after which a route expires that was not announced again, ms (RFC 8966, appendix B: 3.5 intervals). */
export const ROUTE_EXPIRY_MS = 17_500;
/** Time for which periodic updates repeat a route's retraction, ms. */
export const RETRACTION_HOLD_MS = 17_500;

/**
 * Minimum time between two requests for a newer sequence number of one producer, ms. The newest request is delayed
 * until then.
 */
export const SEQNO_REQUEST_INTERVAL_MS = 200;
/** Maximum time between repetitions of an unanswered route request, ms. The delay grows with each repetition. */
export const REQUEST_RETRY_MAX_MS = 5_000;
/**
 * Maximum number of times that neighbours without a route are asked for it. They announce the route unasked once they
 * learn it.
 */
export const ROUTE_REQUESTS_MAX = 3;

/** Maximum number of links that a message may cross. */
export const HOPS_MAX = 64;
/**
 * Maximum ttl of a message that failed a relay's reverse path check, as it did not arrive from the direction of its
 * source. Later nodes queue such messages separately, so that a forged source cannot delay the real source's messages.
 */
export const UNVERIFIED_PATH_TTL = 48;

/** Maximum number of return paths to nodes that are not producers, for answers to readers and submitters. */
export const RETURN_PATHS_MAX = 4_096;
/** Time after which an unused return path is forgotten, ms. */
export const RETURN_PATH_EXPIRY_MS = 120_000;

/** Maximum number of nodes in the address book. */
export const ADDRESS_BOOK_MAX = 1_024;
/**
 * Maximum number of address book entries that count as verified by an outbound link. Beyond it, the oldest entry counts
 * as unverified again.
 */
export const PROVEN_ADDRESSES_MAX = 512;
/** Maximum number of address book entries from one neighbour, so that one neighbour cannot evict all other entries. */
export const RECORDS_PER_NEIGHBOUR_MAX = 128;
/** Age after which an address record is not forwarded, ms. Nodes renew their own record every day. */
export const ADDRESSES_STALE_MS = 7 * 24 * 3_600_000;
export const ADDRESS_RENEW_INTERVAL_MS = 24 * 3_600_000;
/** Maximum clock skew, ms. Address records dated further in the future are refused. */
export const ADDRESS_CLOCK_SKEW_MS = 24 * 3_600_000;

/** Interval for choosing nodes to dial, ms. */
export const DIAL_INTERVAL_MS = 1_000;
/** Time after which a dial candidate without a link is dropped, ms. It is enough for some attempts at each address. */
export const DIAL_CANDIDATE_TIMEOUT_MS = 30_000;
/** Time after which a node that could not be dialed may be dialed again, ms. The delay doubles up to an hour. */
export const REDIAL_BACKOFF_MS = 60_000;
export const REDIAL_BACKOFF_MAX_MS = 3_600_000;
/** Number of consecutive dial failures after which a node's address record is deleted, if the record is stale. */
export const DIAL_FAILURES_MAX = 4;

/** Grace period before a producer may evict a new follower, ms. The follower dials other nodes meanwhile. */
export const FOLLOWER_GRACE_MS = 10_000;
/**
 * Maximum number of doublings of a follower's grace period, which doubles each time the follower reconnects after an
 * eviction. It then exceeds a day.
 */
export const GRACE_DOUBLINGS_MAX = 14;
/** Maximum number of evicted followers that a producer remembers. */
export const EVICTED_FOLLOWERS_MAX = 4_096;
/**
 * Fraction of the surplus followers that a producer evicts at once. Small, because other nodes may get their blocks
 * from them.
 */
export const EVICTION_BATCH_SHARE = 1 / 8;
/** Number of links of a producer that are reserved for new followers. */
export const NEW_FOLLOWER_LINKS_MAX = 4;
/** Minimum number of links at which a follower stops redialing a producer that has evicted it. */
export const FOLLOWER_LINKS_MIN = 3;
