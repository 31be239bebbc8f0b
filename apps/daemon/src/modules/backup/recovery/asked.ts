/**
 * A recovery of this host that was asked of the running daemon, or done by root: who asked, what was promised, how far it came. `<data_dir>/recovery/asked.json`.
 * While its outcome is open every start of this replica goes on with it; how far the data are is told by `recovery/state.json` alone.
 */
import { mkdir } from 'node:fs/promises';
import { join } from 'node:path';
import { AppError } from '@quorate/core/errors/app-error';
import { readFileIfExists, writeFileAtomic } from '@quorate/kit/atomic-file';
import type { Clock } from '@quorate/kit/clock';
import type { Failpoint } from '@quorate/kit/failpoint';
import { z } from 'zod';
import { recoveryDirOf } from './recovery-state';

const MAX_STEPS = 100;

/** As the audit log names whoever changes something. */
const AskerSchema = z.object({
  kind: z.enum(['session', 'api-token', 'admin-socket']),
  name: z.string(),
  id: z.string().nullable(),
  role: z.string().nullable(),
  from: z.string(),
  requestId: z.string(),
});
export type Asker = z.output<typeof AskerSchema>;

const AskedSchema = z.object({
  v: z.literal(1),
  kind: z.enum(['recover', 'undo']),
  by: AskerSchema,
  askedAtMs: z.number(),
  wish: z.object({
    memberName: z.string(),
    peerUrl: z.string(),
    clusterToken: z.string(),
    fromGeneration: z.number().int().positive(),
    toGeneration: z.number().int().positive(),
    losses: z.array(z.string()),
  }),
  /** `failed`: given up, and the host is as it was before. */
  outcome: z.enum(['open', 'done', 'failed']),
  problem: z.string().nullable(),
  /** Event and audit entry are written; only the cluster that comes of it can hold them. */
  isTold: z.boolean(),
  /** Other voters were there since it ended: whatever is lost from then on is another loss. */
  isPast: z.boolean().default(false),
  steps: z.array(z.object({ atMs: z.number(), text: z.string() })),
});
export type AskedRecovery = z.output<typeof AskedSchema>;

export type AskedJournal = {
  readonly current: () => AskedRecovery | null;
  readonly begin: (wish: Pick<AskedRecovery, 'kind' | 'by' | 'wish'>) => Promise<void>;
  /** Of what is over already. */
  readonly keep: (wish: Pick<AskedRecovery, 'kind' | 'by' | 'wish'>) => Promise<void>;
  /** One more line of what happened. */
  readonly note: (text: string) => Promise<void>;
  readonly end: (outcome: 'done' | 'failed', problem: string | null) => Promise<void>;
  readonly told: () => Promise<void>;
  /** Other voters are there. Writes nothing while it is open, or when that is known. */
  readonly outlived: () => Promise<void>;
};

type Deps = { readonly dataDir: string; readonly clock: Pick<Clock, 'now'>; readonly failpoint: Failpoint };

/** Throws DATA_DIR_CORRUPT when the file is there and cannot be understood: whether data were to change places is written in it. */
export const openAskedJournal = async ({ dataDir, clock, failpoint }: Deps): Promise<AskedJournal> => {
  const file = join(recoveryDirOf(dataDir), 'asked.json');
  let asked = await readAsked(file);
  let writing: Promise<void> = Promise.resolve();

  /** One after the other, each from what the one before wrote. */
  const write = (next: (before: AskedRecovery | null) => AskedRecovery | null): Promise<void> => {
    const done = writing.then(async () => {
      const value = next(asked);
      if (value === null) return;
      await mkdir(recoveryDirOf(dataDir), { recursive: true, mode: 0o700 });
      await writeFileAtomic(file, `${JSON.stringify(value, null, 2)}\n`);
      asked = value;
    });
    writing = done.catch(() => undefined);
    return done;
  };
  const stepOf = (text: string) => ({ atMs: clock.now(), text });
  const fresh = ({ kind, by, wish }: Pick<AskedRecovery, 'kind' | 'by' | 'wish'>) => {
    const steps = [
      stepOf(
        `${by.name} requested ${kind === 'recover' ? 'recovery as a single-replica cluster on this host' : 'a rollback to the data from before the recovery'}`,
      ),
    ];
    return {
      v: 1 as const,
      kind,
      by,
      askedAtMs: clock.now(),
      wish,
      problem: null,
      isTold: false,
      isPast: false,
      steps,
    };
  };
  const change = (part: (before: AskedRecovery) => Partial<AskedRecovery>) =>
    write((before) => before && { ...before, ...part(before) });

  return {
    current: () => asked,
    begin: async (given) => {
      await write(() => ({ ...fresh(given), outcome: 'open' }));
      failpoint('recover:asked');
    },
    keep: (given) => write(() => ({ ...fresh(given), outcome: 'done' })),
    note: (text) => change(({ steps }) => ({ steps: [...steps, stepOf(text)].slice(-MAX_STEPS) })),
    end: async (outcome, problem) => {
      await change(({ steps }) => ({
        outcome,
        problem,
        steps: [...steps, stepOf(outcome === 'done' ? 'done' : `aborted: ${problem ?? ''}`)].slice(-MAX_STEPS),
      }));
      failpoint('recover:ended');
    },
    told: () => change(() => ({ isTold: true })),
    outlived: () =>
      write((before) =>
        before === null || before.outcome === 'open' || before.isPast ? null : { ...before, isPast: true },
      ),
  };
};

const readAsked = async (file: string): Promise<AskedRecovery | null> => {
  const text = await readFileIfExists(file);
  if (text === null) return null;
  try {
    return AskedSchema.parse(JSON.parse(text));
  } catch (cause) {
    throw new AppError('DATA_DIR_CORRUPT', {
      message: `cannot parse the recovery record ${file}`,
      hint: 'Run "quorated recover status". If the status is "done" or "undone", you can delete this file.',
      cause,
      data: { file },
    });
  }
};
