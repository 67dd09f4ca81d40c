/** Bounds of AMQP connections that are not for operators, each with its reason; RabbitMQ's where clients see them. */

export const CHANNEL_MAX = 2_047
export const FRAME_BYTES_MAX = 131_072
/** The least that the protocol allows a client to ask for. [AMQP 0-9-1 section 4.2.3] */
export const FRAME_BYTES_MIN = 4_096
export const HEARTBEAT_SECONDS = 60
export const MESSAGE_BYTES_MAX = 16_777_216
/** Each channel may be in the middle of a body; together they take at most so much memory. */
export const BEGUN_BYTES_MAX = 268_435_456

/** From the first byte to connection.open, ms. */
export const HANDSHAKE_MS = 10_000

/** A client that is told to go has this long to say that it heard it, ms. */
export const CLOSING_MS = 5_000

/** After our last frame the client has this long to read it, ms. */
export const LINGER_MS = 2_000

/** Messages that are pushed to a consumer ahead of its socket, if it sets no lower limit. */
export const WINDOW_MESSAGES_MAX = 256
/** The same in bytes, by the size of the consumer's messages so far. */
export const WINDOW_BYTES = 4 * 1_048_576
/** Bytes that wait for a socket; a client that is further behind gets no more messages. */
export const PENDING_BYTES_MAX = 1_048_576

/** Published messages of a connection that are not stored yet; with more the connection is not read. */
export const OWED_BYTES_MAX = 16 * 1_048_576
export const OWED_MESSAGES_MAX = 20_000
/** Frames of a connection that wait behind a slow request of their channel; with more the connection is not read. */
export const WAITING_BYTES_MAX = 1_048_576

/** Messages that a transaction publishes are in memory until the commit. */
export const TRANSACTION_BYTES_MAX = 32 * 1_048_576

/** A request that looks at a queue waits for what its connection has published before, ms. */
export const STORED_MS = 5_000

/** An owner that has not answered `basic.get` after so long cannot be reached, ms. */
export const FETCH_MS = 30_000
/** Queues that a channel is ready to get messages from again, beside those of which the client has some. */
export const FETCHERS_MAX = 64

/** While the broker is short of memory, a client that has published is not read for so long, ms. */
export const MEMORY_WAIT_MS = 100

/** A client that does not acknowledge a message for so long is taken to be stuck, ms; looked at this often. */
export const ACKNOWLEDGE_MS = 1_800_000
export const ACKNOWLEDGE_CHECK_MS = 60_000

/** Frames of one connection are handled for so long, and then others have their turn, ms. */
export const TURN_MS = 20

/** Answers to a client that is behind take at most so much memory; then it is not read. */
export const UNREAD_BYTES_MAX = 64 * 1_048_576

/** With so many bytes that wait for a socket, streams are not read, and `basic.get` and `basic.consume` wait. */
export const UNSENT_BYTES_MAX = 32 * 1_048_576

/** Each channel may have a transaction; together they take at most so much memory. */
export const UNCOMMITTED_BYTES_MAX = 268_435_456
