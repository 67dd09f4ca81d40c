#!/usr/bin/env bash
# Qpid JMS 2.10.0 (Maven `qpid-jms-client`): the two exceptions of a refused commit are the wrong way round.
#
# A coordinator that has rolled a transaction back says so by the condition `amqp:transaction:rollback` (AMQP 1.0
# section 4.5.8). That is the one condition for which `commit` says that the outcome is in doubt. Any other, also one that
# leaves the outcome open, is told as a rollback. The peer here is rhea 3.0.4.
#
# Seen:
#   amqp:transaction:rollback: JmsTransactionInDoubtException
#   amqp:transaction:timeout: TransactionRolledBackException
#   amqp:internal-error: TransactionRolledBackException
set -euo pipefail

folder=$(mktemp -d)
trap 'rm -rf "$folder"' EXIT
cd "$folder"
npm install --silent --ignore-scripts --prefix . rhea@3.0.4

cat >pom.xml <<'XML'
<project xmlns="http://maven.apache.org/POM/4.0.0">
  <modelVersion>4.0.0</modelVersion>
  <groupId>findings</groupId>
  <artifactId>commit</artifactId>
  <version>1</version>
  <dependencies>
    <dependency><groupId>org.apache.qpid</groupId><artifactId>qpid-jms-client</artifactId><version>2.10.0</version></dependency>
  </dependencies>
</project>
XML
mvn -q -B dependency:copy-dependencies -DoutputDirectory=lib >maven.log || { cat maven.log; exit 1; }

cat >Commit.java <<'JAVA'
public class Commit {
    public static void main(String[] args) throws Exception {
        var factory = new org.apache.qpid.jms.JmsConnectionFactory("amqp://127.0.0.1:" + args[0] + "?amqp.saslLayer=false");
        var session = factory.createConnection().createSession(jakarta.jms.Session.SESSION_TRANSACTED);
        try {
            session.commit();
        } catch (jakarta.jms.JMSException refused) {
            System.out.print(refused.getClass().getSimpleName());
        }
        System.exit(0);
    }
}
JAVA

cat >try.mjs <<'JS'
import { execFile } from 'node:child_process'
import { once } from 'node:events'
import { promisify } from 'node:util'
import rhea from 'rhea'

const [COORDINATOR, DECLARED] = [0x30, 0x33]
const { described, wrap_binary, wrap_list, wrap_ulong } = rhea.types
const composite = (code, ...fields) => described(wrap_ulong(code), wrap_list(fields))
let condition
let requests
rhea.on('disconnected', () => undefined)
rhea.on('receiver_open', ({ receiver }) => {
  receiver.local.attach.target = composite(COORDINATOR)
})
// The requests are declare, discharge, declare.
rhea.on('message', ({ delivery }) => {
  if (++requests === 2) delivery.reject({ condition, description: 'refused' })
  else setTimeout(() => delivery.update(true, composite(DECLARED, wrap_binary(Buffer.of(requests)))), 50)
})
const server = rhea.listen({ host: '127.0.0.1', port: 0, receiver_options: { autoaccept: false } })
await once(server, 'listening')
for (condition of ['amqp:transaction:rollback', 'amqp:transaction:timeout', 'amqp:internal-error']) {
  requests = 0
  const words = ['-cp', 'lib/*', 'Commit.java', server.address().port]
  console.log(`${condition}: ${(await promisify(execFile)('java', words, { timeout: 60_000 })).stdout}`)
}
process.exit(0)
JS
node try.mjs | tee seen
diff - seen <<'TEXT'
amqp:transaction:rollback: JmsTransactionInDoubtException
amqp:transaction:timeout: TransactionRolledBackException
amqp:internal-error: TransactionRolledBackException
TEXT
