// Implements `quorate cluster certificate`, which lists the TLS certificates of all replicas and manages the dashboard's.

import { ListCertificatesOutputSchema } from '@quorate/core/api/certificates';
import { formatCertificates } from '../view/certificates';
import { acmeCommand } from './certificate-acme';
import { uploadedCertificateCommands } from './certificate-upload';
import { defineCommandGroup } from './command';
import { defineListCommand, WATCH_OPTION } from './declared-commands';

const certificateListCommand = defineListCommand({
  description: 'List the TLS certificates of all replicas, sorted by expiration date.',
  examples: [
    'quorate cluster certificate list',
    `quorate cluster certificate list --json | jq -r '.replicas[].certificates[]? | select(.isRenewed | not) | [.use, .notAfter] | @tsv'`,
  ],
  options: [WATCH_OPTION],
  output: ListCertificatesOutputSchema,
  call: (api, _input, callOptions) => api.certificates.list.query(undefined, callOptions),
  format: (list) => formatCertificates(list),
});

export const certificateCommand = defineCommandGroup(
  'certificate',
  'Inspect TLS certificates, upload one, or order one with ACME.',
  [certificateListCommand, ...uploadedCertificateCommands, acmeCommand],
);
