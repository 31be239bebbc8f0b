// Implements `quorate certificate`, which lists the TLS certificates of all replicas and their expiration dates.

import { ListCertificatesOutputSchema } from '@quorate/core/api/certificates';
import { formatCertificates } from '../view/certificates';
import { type CommandFactory, defineCommand } from './command';
import { defineListCommand, WATCH_OPTION } from './declared-commands';

const certificateListCommand = defineListCommand({
  description: 'List the TLS certificates of all replicas, sorted by expiration date.',
  examples: [
    'quorate certificate list',
    `quorate certificate list --json | jq -r '.replicas[].certificates[]? | select(.isRenewed | not) | [.use, .notAfter] | @tsv'`,
  ],
  options: [WATCH_OPTION],
  output: ListCertificatesOutputSchema,
  call: (api, _input, callOptions) => api.certificates.list.query(undefined, callOptions),
  format: (list) => formatCertificates(list),
});

export const certificateCommand: CommandFactory = (run) =>
  defineCommand('certificate', 'Inspect the TLS certificates of the cluster.').addCommand(certificateListCommand(run));
