import { join } from 'node:path';
import { SuspensionRecordSchema } from '@quorate/core/suspension/lineage';
import { tryParseJson } from '@quorate/core/text/json';
import { HostFingerprintSchema } from '@quorate/host/host-fingerprint';
import { readFileIfExists, writeFileAtomic } from '@quorate/kit/atomic-file';
import { z } from 'zod';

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

/**
 * Creates the accessors of `suspension.json` in the data directory, where the suspension service keeps its local state.
 * The file is outside of etcd, so it survives an in-place restore, which brings back an outdated suspension record.
 */
export const createLocalStateFile = (dataDir: string, clusterId: string) => {
  const file = join(dataDir, 'suspension.json');
  const readText = () => readFileIfExists(file).catch(() => null);

  /** Returns null if the file is missing, is invalid or belongs to another cluster. */
  const read = async (): Promise<LocalState | null> => {
    const state = LocalStateSchema.safeParse(tryParseJson(await readText())).data;
    return state?.clusterId === clusterId ? state : null;
  };

  /** Updates the specified fields. A failed write is ignored, because the next update tries again. */
  const update = async (changes: Partial<Pick<LocalState, 'row' | 'fingerprint'>>): Promise<void> => {
    const { row = null, fingerprint = null } = { ...(await read()), ...changes };
    const text = `${JSON.stringify({ v: 1, clusterId, row, fingerprint } satisfies LocalState)}\n`;
    if (text !== (await readText())) await writeFileAtomic(file, text).catch(() => undefined);
  };

  return { read, update };
};
