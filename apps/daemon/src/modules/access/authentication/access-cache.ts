/**
 * What the view knew last, on disk: so that a replica whose etcd waits for a quorum still knows its callers. Digests only: nothing in it opens anything.
 *
 * Its first line is all of it. Where that is much, each further line is what has changed since, until those are as long as the first.
 */
import { constants, open } from 'node:fs/promises';
import { join } from 'node:path';
import { readFileIfExists, writeFileAtomic } from '@quorate/kit/atomic-file';
import { systemClock } from '@quorate/kit/clock';
import type { Logger } from '@quorate/kit/logger';
import { type Loop, runLoop } from '@quorate/kit/loop';
import { z } from 'zod';
import { ApiTokenRowSchema } from '../api-tokens/store';
import { SessionRowSchema } from '../sessions/store';
import { UserRowSchema } from '../users/store';
import type { AccessMemory, AccessView } from './access-view';

const CacheSchema = z.object({
  v: z.literal(1),
  /** A host that joins another cluster must not know the people of its former one. */
  clusterId: z.string(),
  revision: z.string().regex(/^[0-9]{1,20}$/),
  hasAdmin: z.boolean(),
  users: z.array(UserRowSchema),
  marks: z.array(
    z.tuple([
      z.string(),
      z.object({
        epoch: z.number().int(),
        hasPassword: z.boolean(),
        hasSecondFactor: z.boolean(),
        mustChangePassword: z.boolean(),
        lastSignInAtMs: z.number().int().nullable(),
      }),
    ]),
  ),
  sessions: z.array(SessionRowSchema),
  apiTokens: z.array(ApiTokenRowSchema),
  changed: z.array(z.string()).optional(),
});

/** Between two writes of the file. */
const PAUSE_MS = 1_000;
const IDLE_MS = 3_600_000;
/** Characters up to which the file is written and read whole in no time. */
const SMALL = 128 * 1024;

type CacheDeps = {
  readonly view: Pick<AccessView, 'memory' | 'news' | 'remember' | 'version' | 'revision'>;
  readonly dataDir: string;
  readonly clusterId: string;
  readonly logger: Logger;
};

export const createAccessCache = ({ view, dataDir, clusterId, logger }: CacheDeps) => {
  const file = join(dataDir, 'access-cache.json');
  let written = -1;
  /** Characters that may still be added to the file. */
  let room = 0;
  const lineOf = ({ revision, ...rest }: AccessMemory): string =>
    JSON.stringify({ v: 1, clusterId, revision: revision.toString(), ...rest });
  const write = async (signal: AbortSignal): Promise<void> => {
    const version = view.version.get();
    if (version === written || view.revision() === 0n) return;
    const news = view.news();
    const before = room;
    // After a failure nobody knows how the file ends.
    room = 0;
    if (news !== null && before > 0) room = before - (await append(file, `\n${lineOf(news)}`));
    else {
      const whole = lineOf(view.memory());
      await writeFileAtomic(file, whole, { mode: 0o600 });
      room = whole.length > SMALL ? whole.length : 0;
    }
    written = version;
    await systemClock.sleep(PAUSE_MS, signal).catch(() => undefined);
  };
  const remember = (text: string): void => {
    const lines = text.split('\n').map(parseJson);
    // A crash in the middle of the last one is a crash before it.
    if (lines.length > 1 && lines.at(-1) === null) lines.pop();
    const { data } = z.array(CacheSchema).safeParse(lines);
    if (data === undefined)
      logger.warn({ file }, 'failed to read the user and session cache; waiting for etcd instead');
    else if (data.every((line) => line.clusterId === clusterId))
      view.remember(data.map((line) => ({ ...line, revision: BigInt(line.revision) })));
  };
  return {
    /** Fills the view from the file; one that is missing or damaged is as good as none. A large one is not waited for: it is read when `whenLarge` resolves. */
    load: async (whenLarge: () => Promise<unknown> = async () => undefined): Promise<void> => {
      const text = await readFileIfExists(file);
      if (text === null) return;
      if (text.length <= SMALL) return remember(text);
      void whenLarge().then(
        () => view.revision() === 0n && remember(text),
        () => undefined,
      );
    },
    /** Keeps the file up to date; ends with the signal. */
    start: (signal: AbortSignal): Loop =>
      runLoop({ name: 'access cache', everyMs: IDLE_MS, signal, logger, wake: view.version.watch(signal), run: write }),
  };
};

/** To a file that is there, durably. Resolves to the characters. */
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

const parseJson = (text: string): unknown => {
  try {
    return JSON.parse(text);
  } catch {
    return null;
  }
};
