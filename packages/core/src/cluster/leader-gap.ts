import * as z from 'zod';

/** The latest time in which a replica had no leader. The times are relative to the report, so clocks do not matter. */
export const LeaderGapSchema = z.object({
  startedAgoMs: z.number(),
  /** Zero while the gap lasts. */
  endedAgoMs: z.number(),
  /** Whether the host was off, its daemon did not run, it reached no majority, or only etcd had no leader. */
  state: z.enum(['off', 'stopped', 'alone', 'leaderless']),
});
export type LeaderGap = z.infer<typeof LeaderGapSchema>;
