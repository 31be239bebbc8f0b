/**
 * The fence of a member that a majority found to hold other data: a file beside the data. While it is there, etcd is not started on these data,
 * whoever starts the daemon; a join, which sets them aside, takes it away.
 */
import { join } from 'node:path';
import { readFileIfExists, removeFile, writeFileAtomic } from '@quorate/kit/atomic-file';
import { z } from 'zod';
import { type CorruptRow, CorruptRowSchema } from './store';

const FenceSchema = z.object({ v: z.literal(1), found: CorruptRowSchema, fencedAtMs: z.number().int() });
export type Fence = z.infer<typeof FenceSchema>;

const fileOf = (dataDir: string): string => join(dataDir, 'fenced.json');

/** Null when there is none. A file that cannot be understood is a fence all the same: whoever wrote it meant one. */
export const readFence = async (dataDir: string): Promise<Fence | null> => {
  const text = await readFileIfExists(fileOf(dataDir));
  if (text === null) return null;
  try {
    return FenceSchema.parse(JSON.parse(text));
  } catch {
    const unknown = {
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
    return { v: 1, found: unknown, fencedAtMs: 0 };
  }
};

export const writeFence = async (dataDir: string, found: CorruptRow, nowMs: number): Promise<Fence> => {
  const fence: Fence = { v: 1, found, fencedAtMs: nowMs };
  await writeFileAtomic(fileOf(dataDir), `${JSON.stringify(fence, null, 2)}\n`, { mode: 0o600 });
  return fence;
};

export const removeFence = (dataDir: string): Promise<void> => removeFile(fileOf(dataDir));

/** For whoever watches the start. */
export const describeFence = ({ found }: Fence): string =>
  `this replica is fenced and etcd will not start, because its data is inconsistent with the majority (hash ${found.hash} instead of ${found.majorityHash} at revision ${found.revision})`;
