/**
 * Manages `fenced.json`, the marker file in the data directory of a member whose data differs from the majority's.
 * While the file exists, the daemon does not start etcd on this data. A join moves the data aside and removes the file.
 */
import { join } from 'node:path';
import { readFileIfExists, removeFile, writeFileAtomic } from '@quorate/kit/atomic-file';
import * as z from 'zod';
import { type CorruptMemberRecord, CorruptMemberRecordSchema } from './store';

// @stored data/fenced.json
export const FenceSchema = z.object({
  v: z.literal(1),
  found: CorruptMemberRecordSchema,
  fencedAtMs: z.number().int(),
});
export type Fence = z.infer<typeof FenceSchema>;

const fenceFilePath = (dataDir: string): string => join(dataDir, 'fenced.json');

/** Reads the fence, or returns null if there is none. An unparsable file still counts as a fence. */
export const readFence = async (dataDir: string): Promise<Fence | null> => {
  const text = await readFileIfExists(fenceFilePath(dataDir));
  if (text === null) return null;
  try {
    return FenceSchema.parse(JSON.parse(text));
  } catch {
    const placeholder = {
      v: 1 as const,
      memberId: '0',
      name: '',
      revision: '0',
      hash: '?',
      majorityHash: '?',
      majority: [],
      foundAtMs: 0,
      foundBy: '',
    };
    return { v: 1, found: placeholder, fencedAtMs: 0 };
  }
};

/** Fences this replica by writing the marker file. `found` is the record that marked the member as corrupt. */
export const writeFence = async (dataDir: string, found: CorruptMemberRecord, nowMs: number): Promise<Fence> => {
  const fence: Fence = { v: 1, found, fencedAtMs: nowMs };
  await writeFileAtomic(fenceFilePath(dataDir), `${JSON.stringify(fence, null, 2)}\n`, { mode: 0o600 });
  return fence;
};

/** Removes the marker file, if it exists. */
export const removeFence = (dataDir: string): Promise<void> => removeFile(fenceFilePath(dataDir));

/** Returns the startup message that explains why etcd does not start. */
export const describeFence = ({ found }: Fence): string =>
  `this replica is fenced and etcd will not start, because its data is inconsistent with the majority (hash ${found.hash} instead of ${found.majorityHash} at revision ${found.revision})`;
