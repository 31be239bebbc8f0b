/** The measurements of a VM's last successful migration, which the API, the CLI and the dashboard show. */
import * as z from 'zod';
import { formatElapsed } from '../text/format';

export const MigrationReportSchema = z.object({
  jobId: z.string(),
  from: z.string(),
  to: z.string(),
  finishedAt: z.string(),
  durationMs: z.number().describe('Duration of the transfer, without the wait for other migrations.'),
  pauseMs: z
    .number()
    .nullable()
    .describe('How long the guest was paused. Null if the migration was not live, or if the pause was not measured.'),
  relayReason: z.string().nullable().describe('Why a replica relayed the data. Null if no data was relayed.'),
});
export type MigrationReport = z.infer<typeof MigrationReportSchema>;

/** Returns a summary such as "n1 to n2 in 12 s, guest paused for 85 ms". */
export const describeMigration = ({ from, to, durationMs, pauseMs }: MigrationReport): string =>
  `${from} to ${to} in ${formatElapsed(durationMs)}${pauseMs === null ? '' : `, guest paused for ${formatElapsed(pauseMs)}`}`;

/** Returns the sentence that tells users that a transfer was not direct. */
export const describeRelay = (reason: string): string =>
  `The transfer used a control plane host as a relay, which is slower, because ${reason}.`;
