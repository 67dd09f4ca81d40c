/** The log settings of every kafkajs client that `robust` runs. */
import type { KafkaConfig, logLevel } from 'kafkajs'

const DEBUG: logLevel.DEBUG = 5

/**
 * Prints nothing, and makes sure that a consumer stops. A fetcher of kafkajs 2.2.4 can outlive its consumer, and then
 * loops without yielding to the event loop. The logger is the only code of ours in that loop, and an error ends it.
 */
export const KAFKA_LOGGING: Required<Pick<KafkaConfig, 'logLevel' | 'logCreator'>> = {
  logLevel: DEBUG,
  logCreator:
    () =>
    ({ level, log: { message } }) => {
      if (level === DEBUG && message === 'consumer not running, exiting') {
        throw new Error('the consumer has stopped')
      }
    },
}
