// Implements `quorate certificate`, which lists the TLS certificates of all replicas and their expiration dates.

import { ListCertificatesOutputSchema } from '@quorate/core/api/certificates';
import { formatCertificates } from '../view/certificates';
import { type CommandFactory, defineCommand, printResult } from './command';
import { watchByPolling } from './watch';

const certificateListCommand: CommandFactory = (run) =>
  defineCommand('list', 'List the TLS certificates of all replicas, sorted by expiration date.', [
    'quorate certificate list',
    `quorate certificate list --json | jq -r '.replicas[].certificates[]? | select(.isRenewed | not) | [.use, .notAfter] | @tsv'`,
  ])
    .option('--watch', 'keep refreshing the output until interrupted')
    .action(
      run(async (session, options: { watch?: boolean }) => {
        const client = await session.connect();
        const read = () =>
          client.request(ListCertificatesOutputSchema, (api, callOptions) =>
            api.certificates.list.query(undefined, callOptions),
          );
        if (options.watch) return watchByPolling(session, read, formatCertificates);
        const list = await read();
        return printResult(session, list, () => formatCertificates(list));
      }),
    );

/** The `quorate certificate` command group. */
export const certificateCommand: CommandFactory = (run) =>
  defineCommand('certificate', 'Inspect the TLS certificates of the cluster.').addCommand(certificateListCommand(run));
