import { join } from 'node:path';
import { SuspensionRecordSchema } from '@quorate/core/suspension/lineage';
import { tryParseJson } from '@quorate/core/text/json';
import { HostFingerprintSchema } from '@quorate/host/host-fingerprint';
import { readFileIfExists, writeFileAtomic } from '@quorate/kit/atomic-file';
import { warnAndContinue } from '@quorate/kit/failure-log';
import type { Logger } from '@quorate/kit/logger';
import * as z from 'zod';

// @stored data/suspension.json
export const LocalStateSchema = z.object({
  v: z.literal(1),
  clusterId: z.string(),
  /** The last known suspension record. */
  row: SuspensionRecordSchema.nullable(),
  /** The fingerprint of the host on which this replica last ran. */
  fingerprint: HostFingerprintSchema.nullable(),
});
type LocalState = z.output<typeof LocalStateSchema>;
type Changes = Partial<Pick<LocalState, 'row' | 'fingerprint'>>;

/**
 * Creates the accessors of `suspension.json` in the data directory, where the suspension service keeps its local state.
 * The file is outside of etcd, so it survives an in-place restore, which brings back an outdated suspension record.
 */
export const createLocalStateFile = (dataDir: string, clusterId: string, logger: Pick<Logger, 'warn'>) => {
  const file = join(dataDir, 'suspension.json');

  const parse = (text: string | null | undefined): LocalState | null => {
    const state = LocalStateSchema.safeParse(tryParseJson(text)).data;
    return state?.clusterId === clusterId ? state : null;
  };

  const write = async (changes: Changes): Promise<void> => {
    const before = await readFileIfExists(file);
    const { row = null, fingerprint = null } = { ...parse(before), ...changes };
    const text = `${JSON.stringify({ v: 1, clusterId, row, fingerprint } satisfies LocalState)}\n`;
    if (text !== before) await writeFileAtomic(file, text);
  };

  return {
    /** Returns null if the file is missing, is unreadable or invalid, or belongs to another cluster. */
    read: async (): Promise<LocalState | null> =>
      parse(await readFileIfExists(file).catch(warnAndContinue(logger, 'failed to read the local suspension state'))),
    /** Updates the specified fields. A failure is only logged, because the next update tries again. */
    update: (changes: Changes): Promise<void> =>
      write(changes).catch(warnAndContinue(logger, 'failed to save the local suspension state')),
  };
};
