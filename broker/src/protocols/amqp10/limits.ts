/** Bounds of connections by AMQP 1.0 that are not for operators; RabbitMQ's where clients see them. */

export const FRAME_BYTES_MAX = 131_072
/** The least that any client must take. [AMQP 1.0 section 2.7.1] */
export const FRAME_BYTES_MIN = 512
/** The highest number of a channel. */
export const CHANNEL_MAX = 255
/** The highest number of a link in a session. */
export const HANDLE_MAX = 1_023
/** A client that says nothing for so long is gone, ms. */
export const IDLE_MS = 60_000
/** A client cannot ask to hear of us in less time, ms. */
export const HEARTBEAT_MS_MIN = 100
export const MESSAGE_BYTES_MAX = 16_777_216
/** Messages of a connection whose last frame has not come take at most so much memory. */
export const BEGUN_BYTES_MAX = 67_108_864

/** From the first byte to open, ms. */
export const HANDSHAKE_MS = 10_000
/** A client that is told to go has this long to say that it heard it, ms. */
export const CLOSING_MS = 5_000
/** After our last frame the client has this long to read it, ms. */
export const LINGER_MS = 2_000

/** Messages that a client may send on a link before it is given more credit. */
export const CREDIT = 1_000
/** Frames that a client may send in a session before it is told of a new window. */
export const WINDOW_FRAMES = 8_192
/** Bytes that wait for a socket; a client that is further behind gets no more messages. */
export const PENDING_BYTES_MAX = 1_048_576
/** Published messages of a connection that are not stored yet; with more, its links get no credit. */
export const OWED_BYTES_MAX = 16 * 1_048_576

/** While the broker is short of memory, a client that has published is not read for so long, ms. */
export const MEMORY_WAIT_MS = 100

/** Messages that a transaction publishes are in memory until the commit. */
export const TRANSACTION_BYTES_MAX = 32 * 1_048_576
/** A transaction is rolled back this long after its first message. JMS keeps an empty one open all the time. */
export const TRANSACTION_MS = 1_800_000
/** Messages that a transaction publishes and settles. */
export const TRANSACTION_MESSAGES_MAX = 100_000
/** Transactions of a connection that are open at once. */
export const TRANSACTIONS_MAX = 256

/** Another connection has the container id: it may be one of a broker that has just died, ms. */
export const CONTAINER_WAIT_MS = 12_000
export const CONTAINER_RETRY_MS = 500

/** Deliveries of a client that is gone wait for it no longer, ms. */
export const KEPT_MS_MAX = 60_000

/** Messages of a queue that are looked at together for a browser. */
export const BROWSED_AT_ONCE = 100

/** Frames of one connection are handled for so long, and then others have their turn, ms. */
export const TURN_MS = 20

/** Answers to a client that is behind take at most so much memory; then it is not read. So many may also wait for its windows. */
export const UNREAD_BYTES_MAX = 64 * 1_048_576

/**
 * With so many bytes that wait for a socket, messages that are under way are not copied into frames yet. Streams and browsers
 * are not read then, nor while so many of their bytes wait for the client's windows. Other links pause at so many of any messages.
 */
export const UNSENT_BYTES_MAX = 32 * 1_048_576

/** Annotations that one disposition leaves: each message of its range gets a copy. */
export const ANNOTATED_BYTES_MAX = 4 * 1_048_576
/** The answer to a sender's detach waits so long for the outcomes of its messages, ms. */
export const DETACH_MS = 5_000
