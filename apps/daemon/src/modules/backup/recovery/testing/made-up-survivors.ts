/** Reports and members of a cluster of three or more that lost its quorum. */
import type { SurvivorReport } from '@quorate/core/recovery/survivor-report';
import type { Gathered, Other } from '../gather';

const CLUSTER = '0123456789abcdef';

export const makeReport = (name: string, part: Partial<SurvivorReport> = {}): SurvivorReport => ({
  v: 1,
  clusterId: CLUSTER,
  generation: 1,
  memberName: name,
  memberId: `${name.slice(1)}a`,
  raftTerm: '4',
  lastTerm: '4',
  lastIndex: '100',
  commitIndex: '99',
  lastWriteAtMs: Date.UTC(2026, 10, 21, 3),
  takenAtMs: 1,
  hasCaKey: true,
  members: ['n1', 'n2', 'n3', 'n4', 'n5'].map((one) => ({ id: `${one.slice(1)}a`, name: one, role: 'voter' as const })),
  ...part,
});

/** One that does not answer, unless it is said otherwise. */
export const makeOther = (name: string, part: Partial<Other> = {}): Other => ({
  id: `${name.slice(1)}a`,
  name,
  role: 'voter',
  replicaUrl: `https://${name}:8443`,
  report: null,
  answersAt: [],
  generation: null,
  refusal: null,
  ...part,
});

/** One that runs without a quorum, as this replica does. */
export const makeRunning = (name: string, part: Partial<Other> = {}): Other =>
  makeOther(name, {
    report: makeReport(name),
    answersAt: [`https://${name}:2380`, `https://${name}:8443`],
    generation: 1,
    ...part,
  });

/** What n1 sees of five. */
export const makeGathered = (others: readonly Other[] = [], part: Partial<Gathered> = {}): Gathered => {
  const named = new Set(others.map(({ name }) => name));
  const silent = ['n2', 'n3', 'n4', 'n5'].filter((name) => !named.has(name)).map((name) => makeOther(name));
  return { own: makeReport('n1'), others: [...others, ...silent], usedGeneration: 0, ...part };
};
