/** Bounds of the protocol that are not for operators, each with its reason. */

/** One request: the largest batch that a topic may take, and the fields around it. */
export const REQUEST_BYTES_MAX = 33 * 1024 * 1024

/** Bytes of one request of a client that has not authenticated; a token has some kilobytes. */
export const SASL_REQUEST_BYTES_MAX = 65_536
/** A client that has not said by then who it is goes. */
export const AUTHENTICATION_MS = 30_000

/** Requests of a connection that are not answered yet; behind them the socket is not read. */
export const REQUESTS_AT_ONCE = 64
/** With more, requests outlive V8's young generation, and collecting them takes a fifth of the CPU. */
export const REQUEST_BYTES_AT_ONCE = 12 * 1024 * 1024

/** In one answer to Fetch, whatever the client asks for. */
export const FETCH_BYTES_MAX = 32 * 1024 * 1024
export const FETCH_WAIT_MS_MAX = 60_000
/** Sessions of all clients of a broker, and their partitions together: some 50 MB. The longest unused go first. */
export const FETCH_SESSIONS_MAX = 10_000
export const FETCH_SESSION_PARTITIONS_MAX = 100_000

/** Partitions that clients' own examples assume of a topic that nobody made. */
export const DEFAULT_PARTITIONS = 4

/** That one request may make: the bound of Kafka's controller. */
export const NEW_PARTITIONS_MAX = 10_000
/** Longest wait of a topic's creator for the owners of its partitions. */
export const PLACING_MS = 5_000
/** Partitions of one answer to DescribeTopicPartitions; the next page has the rest. */
export const PARTITIONS_OF_ANSWER_MAX = 2_000

export const SESSION_MS_MIN = 1_000
/** Shortest session of a member by the classic protocol: Kafka's own bound. */
export const CLASSIC_SESSION_MS_MIN = 6_000
export const SESSION_MS_MAX = 1_800_000
/** A new group waits so long for more members, so that starting them together is one rebalance. */
export const FIRST_REBALANCE_MS = 300
export const MEMBERS_MAX = 1_000
/** Bytes of all members' own statements in a group: it is stored as one. */
export const GROUP_BYTES_MAX = 16 * 1024 * 1024
/** The same of all groups that a broker coordinates: it is in memory. */
export const GROUPS_BYTES_MAX = 128 * 1024 * 1024
/** Groups that a broker has in memory; those without members go first. */
export const GROUPS_MAX = 10_000
export const GROUP_NAME_BYTES_MAX = 1_024
export const OFFSET_METADATA_BYTES_MAX = 4_096
/** Longest time-out of a transaction that producers may ask for: Kafka's default. */
export const TRANSACTION_MS_MAX = 900_000
export const TRANSACTIONAL_ID_BYTES_MAX = 1_024
/** Between two looks for offsets that are too old. */
export const OFFSETS_CHECK_MS = 600_000
/** Members of share groups that read at a broker. */
export const SHARE_SESSIONS_MAX = 10_000
/** That they read, together: some 20 MB. */
export const SHARE_SESSION_PARTITIONS_MAX = 100_000
/** Assignors that a member of a classic group offers. */
export const MEMBER_PROTOCOLS_MAX = 32
/** Kafka Streams allows 5 tags that keep the copies of a task apart. The assignor has one bit of a word for each. */
export const RACK_TAGS_MAX = 32
export const SUBTOPOLOGIES_MAX = 1_000
/** How often a topology names a topic. */
export const TOPOLOGY_TOPICS_MAX = 10_000
export const TOPOLOGY_TASKS_MAX = 50_000
