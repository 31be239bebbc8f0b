import { ListCertificatesOutputSchema } from '@quorate/core/api/certificates';
import { certificatesView } from '../view/certificates';
import { type AddCommand, show, verb } from './command';
import { watchPoll } from './watch';

const certificateListCommand: AddCommand = (run) =>
  verb('list', 'List the TLS certificates of all replicas, sorted by expiration date.', [
    'quorate certificate list',
    `quorate certificate list --json | jq -r '.replicas[].certificates[]? | select(.isRenewed | not) | [.use, .notAfter] | @tsv'`,
  ])
    .option('--watch', 'keep refreshing the output until interrupted')
    .action(
      run(async (session, options: { watch?: boolean }) => {
        const client = await session.connect();
        const read = () =>
          client.ask(ListCertificatesOutputSchema, (api, at) => api.certificates.list.query(undefined, at));
        if (options.watch) return watchPoll(session, read, certificatesView);
        const list = await read();
        return show(session, list, () => certificatesView(list));
      }),
    );

/** `quorate certificate …`. */
export const certificateCommand: AddCommand = (run) =>
  verb('certificate', 'Inspect the TLS certificates of the cluster.').addCommand(certificateListCommand(run));
