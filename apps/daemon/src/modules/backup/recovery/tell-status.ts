/** The newest recovery of a host in the words of the API. */
import type { Recovery } from '@quorate/core/api/recovery';
import { holdsSetAside } from '@quorate/kit/set-aside';
import type { AskedJournal, AskedRecovery } from './asked';
import { readRecoveryState } from './recovery-state';

export const describeRecovery = async (dataDir: string, asked: AskedRecovery): Promise<Recovery> => {
  const state = await readRecoveryState(dataDir);
  // An earlier recovery of this host says nothing about one that has just been asked for.
  const own = state?.toGeneration === asked.wish.toGeneration ? state : null;
  return {
    kind: asked.kind,
    by: asked.by.name,
    askedAt: new Date(asked.askedAtMs).toISOString(),
    outcome: asked.outcome,
    phase: own?.phase ?? null,
    fromGeneration: asked.wish.fromGeneration,
    toGeneration: asked.wish.toGeneration,
    losses: [...asked.wish.losses],
    verification: own?.proof ?? null,
    folder: own?.folder ?? null,
    problem: asked.problem,
    isPast: asked.isPast,
    steps: asked.steps.map(({ atMs, text }) => ({ at: new Date(atMs).toISOString(), text })),
  };
};

type UndoDeps = {
  readonly dataDir: string;
  readonly journal: Pick<AskedJournal, 'current'>;
  readonly voters: () => number;
  readonly generation: number;
};

/** Why the newest recovery cannot be taken back from here; null: it can. Root on the host may do more: `quorated recover undo`. */
export const undoRefusalOf = async ({ dataDir, journal, voters, generation }: UndoDeps): Promise<string | null> => {
  const asked = journal.current();
  if (asked === null || asked.kind === 'undo' || asked.outcome === 'failed') return 'there is no recovery to undo';
  if (asked.outcome === 'open') return 'the recovery is still in progress';
  if (asked.wish.toGeneration !== generation)
    return 'the cluster has been restored or recovered again since this recovery';
  const state = await readRecoveryState(dataDir);
  if (state?.phase !== 'done' || state.folder === null || !(await holdsSetAside(dataDir, state.folder)))
    return 'the data from before the recovery is no longer on this host';
  if (voters() > 1)
    return 'other replicas have joined since the recovery, and their data would be lost; remove those replicas first';
  return null;
};
