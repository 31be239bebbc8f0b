/**
 * Generates the steps of the drill `random-operations` with fast-check, and runs them. A step is an operation with at
 * most one fault. Its random choices are only numbers, which select from what is possible in the model at that time.
 */
import { appendFileSync } from 'node:fs';
import path from 'node:path';
import { TINY_IMAGE } from '@quorate/core/api/images';
import { DEFAULT_PROJECT } from '@quorate/core/resources/metadata';
import * as fc from 'fast-check';
import { backUpCluster } from './cluster-restores';
import { cancelJob, crashAgent, crashLeader, crashReplica, cutNodePower, waitForLinks } from './interruptions';
import { BYSTANDER_PREFIX, NODES, PORTS, PROJECTS } from './model';
import { OPERATIONS, planCreation, planGroup } from './operations';
import type { Operation, Picker, Plan } from './plan';
import {
  backUpDuringOperation,
  type Interruption,
  restoreCluster,
  runOperation,
  type State,
  type StepContext,
  undoRestore,
} from './steps';
import type { Testbed } from './testbed';

/** The number of occurrences by kind. `succeeded` counts operations, and `other` has what is not a fault. */
export type Counts = Record<'operations' | 'succeeded' | 'faults' | 'other', Map<string, number>>;
type Event = {
  readonly kind: string;
  /** How often the event is drawn in 1,000 steps. A run has at most that share, which bounds its duration. */
  readonly perThousand: number;
  readonly counter: 'faults' | 'other';
  readonly isPossible?: (state: State, operation: Operation) => boolean;
  /** An event happens either during the step's operation, or after that operation has been checked. */
  readonly during?: Interruption;
  readonly after?: (context: StepContext) => Promise<void>;
};
type Step = { readonly operation: Operation; readonly event: Event | null; readonly choices: readonly number[] };
type Run = Omit<StepContext, 'pick'> & { readonly counts: Counts; readonly target: number };

/** A run also tries the events in this order. */
const EVENTS: readonly Event[] = [
  { kind: 'agent crash', perThousand: 35, counter: 'faults', during: crashAgent },
  { kind: 'cluster backup', perThousand: 25, counter: 'other', during: backUpDuringOperation },
  { kind: 'replica crash', perThousand: 12, counter: 'faults', during: crashReplica },
  { kind: 'power loss', perThousand: 16, counter: 'faults', during: cutNodePower },
  { kind: 'cluster restore', perThousand: 12, counter: 'faults', after: restoreCluster },
  { kind: 'leader crash', perThousand: 12, counter: 'faults', during: crashLeader },
  { kind: 'undo', perThousand: 12, counter: 'faults', isPossible: ({ undoable }) => !!undoable, after: undoRestore },
  {
    kind: 'cancellation',
    perThousand: 380,
    counter: 'faults',
    isPossible: (_, { hasJob }) => hasJob,
    during: cancelJob,
  },
];
const OPERATIONS_PER_FAULT = 5;
/** The number of steps between two events that the run has not had yet, and between two checks of all VMs. */
const NEW_EVENT_INTERVAL = 4;
const FULL_CHECK_INTERVAL = 20;
/** About half of the steps are skipped, because their operation is not possible. */
const STEPS_PER_OPERATION = 10;
const PRINTED_LOG_LINES = 400;

export const createCounts = (): Counts => ({
  operations: new Map(),
  succeeded: new Map(),
  faults: new Map(),
  other: new Map(),
});

export const sumCounts = (counter: ReadonlyMap<string, number>): number =>
  [...counter.values()].reduce((sum, count) => sum + count, 0);

/** Formats the counts of one or more runs as one line for each counter. */
export const formatCounts = (runs: readonly Counts[]): string =>
  (['operations', 'succeeded', 'faults', 'other'] as const)
    .map((counter) => {
      const total = new Map<string, number>();
      for (const [kind, count] of runs.flatMap((counts) => [...counts[counter]])) add(total, kind, count);
      return `${counter}: ${sumCounts(total)} (${[...total].map(([kind, count]) => `${count} ${kind}`).join(', ')})\n`;
    })
    .join('');

/**
 * Runs at least `target` operations, with a fault for every five of them and with every kind of fault. A failure is not
 * shrunk, because each attempt would need a new cluster, and because the timing of the faults is not repeatable.
 *
 * @param options.counts - Receives the counts, also if the run fails.
 * @throws Error with the seed and the log, whose cause is the violation.
 */
export const runRandomOperations = async (
  testbed: Testbed,
  { seed, target, counts }: { readonly seed: number; readonly target: number; readonly counts: Counts },
): Promise<void> => {
  const logFile = path.join(testbed.cluster.dir, 'operations.log');
  const lines: string[] = [];
  const log = (line: string): void => {
    lines.push(`${new Date().toISOString().slice(11, 23)} ${line}`);
    appendFileSync(logFile, `${lines.at(-1)}\n`);
  };
  const model = { vms: [], backups: [], groups: [] };
  const state: State = { model, clusterBackups: [], undoable: null };
  const run: Run = { testbed, state, log, counts, target };
  const steps = await fc.sample<Step>(createStepArbitrary(), {
    seed,
    numRuns: 500 + target * STEPS_PER_OPERATION,
    plugins: [fc.unbiased()],
  });
  const commands = steps.map(
    (step): fc.AsyncCommand<State, Testbed> => ({ check: () => !isComplete(run), run: () => runStep(run, step) }),
  );
  try {
    await setUp({ ...run, pick: createPicker([0]) });
    await fc.asyncModelRun(() => ({ model: state, real: testbed }), commands);
    if (!isComplete(run)) throw new Error(`${steps.length} steps did not reach the number of operations and faults`);
  } catch (cause) {
    const summary = [
      `The run with seed ${seed} failed: ${cause instanceof Error ? cause.message : cause}`,
      `Repeat it with DRILL_SEED=${seed} DRILL_OPERATIONS=${target} npm run test:release -- random-operations`,
      `The model before the failed step: ${JSON.stringify(state.model.vms)}`,
      `The security groups: ${JSON.stringify(state.model.groups)}`,
      `The end of ${logFile}, next to which the agents' logs are stored:`,
    ];
    throw new Error([...summary, ...lines.slice(-PRINTED_LOG_LINES)].join('\n'), { cause });
  }
};

const add = (counter: Map<string, number>, kind: string, count = 1): void => {
  counter.set(kind, (counter.get(kind) ?? 0) + count);
};

const createStepArbitrary = (): fc.Arbitrary<Step> => {
  const events = EVENTS.flatMap((event) => Array<Event | null>(event.perThousand).fill(event));
  const operations = OPERATIONS.flatMap((operation) => Array<Operation>(operation.weight).fill(operation));
  return fc.record({
    operation: fc.constantFrom(...operations),
    event: fc.constantFrom(...events, ...Array<Event | null>(1_000 - events.length).fill(null)),
    choices: fc.array(fc.nat(1_000_000), { minLength: 32, maxLength: 32 }),
  });
};

const createPicker = (choices: readonly number[]): Picker => {
  let used = 0;
  return <Item>(items: readonly Item[]): Item => {
    if (items.length === 0) throw new Error('the drill has nothing to choose from');
    used += 1;
    return items[(choices[used % choices.length] ?? 0) % items.length] as Item;
  };
};

/** The first cluster backup has no security groups, so restoring it would open a port of each bystander. */
const setUp = async (context: StepContext): Promise<void> => {
  const { testbed, state, log } = context;
  const labels = { tier: 'db' };
  log('setting up');
  for (const [index, node] of NODES.entries()) {
    const vm = { name: `${BYSTANDER_PREFIX}${node}`, project: DEFAULT_PROJECT, labels, node, isRunning: true };
    const pool = index === 0 ? 'local' : 'shared';
    await runOperation(context, planCreation(testbed.api, state.model, { ...vm, pool, image: TINY_IMAGE }));
  }
  await waitForLinks(testbed);
  state.clusterBackups.push({ name: await backUpCluster(testbed), groups: [] });
  for (const project of PROJECTS)
    await runOperation(context, planGroup(testbed.api, state.model, { project, ...labels, openPorts: PORTS.slice(1) }));
};

const countEvents = ({ counts }: Run, { counter, kind }: Event): number => counts[counter].get(kind) ?? 0;

const isComplete = (run: Run): boolean => {
  const { counts, target } = run;
  const hasEnough = sumCounts(counts.operations) >= target && sumCounts(counts.faults) >= target / OPERATIONS_PER_FAULT;
  return hasEnough && EVENTS.every((event) => countEvents(run, event) > 0);
};

/** Every other step prefers an operation that has not succeeded yet, so that a short run has most kinds. */
const chooseOperation = (run: Run, step: Step, number: number): { operation: Operation; plan: Plan } | null => {
  const { testbed, state, counts } = run;
  const untried = number % 2 === 1 ? OPERATIONS.filter(({ kind }) => !counts.succeeded.has(kind)) : [];
  for (const operation of [...untried, step.operation]) {
    const plan = operation.plan({ api: testbed.api, model: state.model, pick: createPicker(step.choices), number });
    if (plan !== null) return { operation, plan };
  }
  return null;
};

const chooseEvent = (run: Run, { operation, event }: Step, number: number): Event | undefined => {
  const isDue = number % NEW_EVENT_INTERVAL === 0 || number > run.target;
  const untried = isDue ? EVENTS.filter((other) => countEvents(run, other) === 0) : [];
  const drawn = event !== null && countEvents(run, event) < (run.target * event.perThousand) / 1_000 ? [event] : [];
  return [...untried, ...drawn].find(({ isPossible }) => isPossible?.(run.state, operation) ?? true);
};

const runStep = async (run: Run, step: Step): Promise<void> => {
  const { counts, log, target } = run;
  const number = sumCounts(counts.operations) + 1;
  const chosen = chooseOperation(run, step, number);
  if (chosen === null) return;
  const { operation, plan } = chosen;
  const event = chooseEvent(run, { ...step, operation }, number);
  const context = { ...run, pick: createPicker(step.choices.toReversed()) };
  const suffix = event?.during === undefined ? '' : ` with ${event.kind}`;
  log(`${number}. ${operation.kind} ${JSON.stringify(plan.request.input)}${suffix}`);
  // Any of the steps after the target can be the last one.
  const isFull = number % FULL_CHECK_INTERVAL === 0 || number >= target;
  const { outcome, effect } = await runOperation(context, plan, { interrupt: event?.during, isFull });
  add(counts.operations, operation.kind);
  if (outcome.phase === 'succeeded') add(counts.succeeded, operation.kind);
  else add(counts.other, `operations ${outcome.phase}`);
  if (event === undefined) return;
  if (event.after !== undefined) log(event.kind);
  await event.after?.(context);
  if (effect.isTooLate) add(counts.other, `${event.kind} too late`);
  else add(counts[event.counter], event.kind);
};
