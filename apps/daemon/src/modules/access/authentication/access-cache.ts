/**
 * Saves the access view to `access-cache.json`, so that a restarted replica can authenticate callers while its etcd
 * member waits for a quorum. The file contains only digests, never secrets.
 *
 * The first line is a full snapshot. In a large file, changes are appended as further lines. The file is rewritten when
 * the appended lines are as long as the snapshot.
 */
import { constants, open } from 'node:fs/promises';
import { join } from 'node:path';
import { tryParseJson } from '@quorate/core/text/json';
import { readFileIfExists, writeFileAtomic } from '@quorate/kit/atomic-file';
import { systemClock } from '@quorate/kit/clock';
import type { Logger } from '@quorate/kit/logger';
import { type Loop, runLoop } from '@quorate/kit/loop';
import * as z from 'zod';
import { ApiTokenRecordSchema } from '../definitions/api-token';
import { GroupRecordSchema } from '../definitions/group';
import { SessionRecordSchema } from '../definitions/session';
import { UserRecordSchema } from '../definitions/user';
import type { AccessSnapshot, AccessView } from './access-view';

// @stored data/access-cache.json
export const CacheSchema = z.object({
  v: z.literal(1),
  /** Prevents a host that joins another cluster from accepting the users of its previous cluster. */
  clusterId: z.string(),
  revision: z.string().regex(/^[0-9]{1,20}$/),
  hasAdmin: z.boolean(),
  users: z.array(UserRecordSchema),
  /** The credential summary of each user, as pairs of user ID and summary. */
  marks: z.array(
    z.tuple([
      z.string(),
      z.object({
        epoch: z.number().int(),
        hasPassword: z.boolean(),
        hasTwoFactor: z.boolean(),
        mustChangePassword: z.boolean(),
        lastSignInAtMs: z.number().int().nullable(),
      }),
    ]),
  ),
  sessions: z.array(SessionRecordSchema),
  apiTokens: z.array(ApiTokenRecordSchema),
  groups: z.array(GroupRecordSchema).optional(),
  changed: z.array(z.string()).optional(),
});

/** The minimum delay between two writes of the file. */
const MIN_WRITE_INTERVAL_MS = 1_000;
const IDLE_INTERVAL_MS = 3_600_000;
/** The size, in characters, up to which reading or rewriting the entire file takes negligible time. */
const MAX_SMALL_FILE_LENGTH = 128 * 1024;

type CacheDeps = {
  readonly view: Pick<AccessView, 'takeSnapshot' | 'takeChanges' | 'restoreFromCache' | 'version' | 'revision'>;
  readonly dataDir: string;
  readonly clusterId: string;
  readonly logger: Logger;
};

/** Creates the disk cache of the access view. */
export const createAccessCache = ({ view, dataDir, clusterId, logger }: CacheDeps) => {
  const file = join(dataDir, 'access-cache.json');
  let writtenVersion = -1;
  /** The number of characters that may still be appended before the file must be rewritten. */
  let appendBudget = 0;
  const formatLine = ({ revision, ...rest }: AccessSnapshot): string =>
    JSON.stringify({ v: 1, clusterId, revision: revision.toString(), ...rest });
  /** Returns false if the file is up to date. */
  const write = async (): Promise<boolean> => {
    const version = view.version.get();
    if (version === writtenVersion || view.revision() === 0n) return false;
    const changes = view.takeChanges();
    const previousBudget = appendBudget;
    // If the write fails, the end of the file is unknown, so the next write must rewrite the file.
    appendBudget = 0;
    if (changes !== null && previousBudget > 0)
      appendBudget = previousBudget - (await append(file, `\n${formatLine(changes)}`));
    else {
      const snapshotLine = formatLine(view.takeSnapshot());
      await writeFileAtomic(file, snapshotLine, { mode: 0o600 });
      appendBudget = snapshotLine.length > MAX_SMALL_FILE_LENGTH ? snapshotLine.length : 0;
    }
    writtenVersion = version;
    return true;
  };
  const restore = (text: string): void => {
    const lines = text.split('\n').map(tryParseJson);
    // A crash can leave the last line incomplete. Treat that line as not written.
    if (lines.length > 1 && lines.at(-1) === undefined) lines.pop();
    const { data } = z.array(CacheSchema).safeParse(lines);
    if (data === undefined)
      logger.warn({ file }, 'failed to read the user and session cache; waiting for etcd instead');
    else if (data.every((line) => line.clusterId === clusterId))
      view.restoreFromCache(data.map((line) => ({ ...line, revision: BigInt(line.revision) })));
  };
  return {
    /**
     * Loads the view from the file, and ignores a missing or corrupt file. A large file is parsed in the background,
     * after `beforeLargeParse` resolves.
     */
    load: async (beforeLargeParse: () => Promise<unknown> = async () => undefined): Promise<void> => {
      const text = await readFileIfExists(file);
      if (text === null) return;
      if (text.length <= MAX_SMALL_FILE_LENGTH) return restore(text);
      void beforeLargeParse().then(
        () => view.revision() === 0n && restore(text),
        () => undefined,
      );
    },
    /** Updates the file whenever the view changes, until `signal` aborts. */
    start: (signal: AbortSignal): Loop =>
      runLoop({
        name: 'access cache',
        everyMs: IDLE_INTERVAL_MS,
        signal,
        logger,
        wake: view.version.watch(signal),
        run: async () => {
          if (await write()) await systemClock.sleep(MIN_WRITE_INTERVAL_MS, signal).catch(() => undefined);
        },
      }),
  };
};

/** Appends to an existing file and syncs it to disk. Returns the number of characters appended. */
const append = async (file: string, text: string): Promise<number> => {
  const handle = await open(file, constants.O_WRONLY | constants.O_APPEND);
  try {
    await handle.writeFile(text);
    await handle.datasync();
    return text.length;
  } finally {
    await handle.close();
  }
};
