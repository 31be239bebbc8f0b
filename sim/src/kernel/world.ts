/**
 * The simulated clock and its event queue. Every callback belongs to a simulated process, and runs only while that
 * process is alive and not frozen.
 *
 * Node.js runs all promise callbacks of one event before the next event starts, so `world.current` identifies the
 * process of any running code. A model must therefore reach another process only through `schedule`, and never by
 * resolving a promise or emitting an event that the other process waits for.
 */
import { createRandom } from './random';

export type Task = { atMs: number; order: number; run: (() => void) | null; readonly process: TaskOwner };

/** What the event queue needs to know about a process. See `Process` in host.ts. */
export type TaskOwner = {
  readonly pid: number;
  readonly exit: object | null;
  readonly freezeCount: number;
  readonly heldTasks: Task[];
};

/** The wall-clock time at which every simulation starts. */
export const EPOCH_MS = Date.UTC(2030, 0, 1);
const TASKS_PER_TURN = 256;
const realImmediate = setImmediate;

/** The state of the simulation. An operating system process runs only one simulation. */
export const world = {
  seed: 0,
  /** The time since the start of the simulation. */
  nowMs: 0,
  /** The process whose code is running. `getCurrentProcess` in host.ts returns it with all its fields. */
  current: undefined as unknown as TaskOwner,
  /** The process that runs scenarios and carries packets. No fault affects it. */
  root: undefined as unknown as TaskOwner,
  /** The randomness of the models, such as latencies. */
  random: createRandom(0, 'models'),
  taskCount: 0,
  /** A hash of the time and process of every task so far. Equal hashes show that a run was replayed exactly. */
  trace: 0,
};

const queue: Task[] = [];
let nextOrder = 0;

/** Runs `run` in a process after a delay. A dead process runs nothing, and a frozen one runs it when it thaws. */
export const schedule = (delayMs: number, run: () => void, process = world.current): Task =>
  push({ atMs: world.nowMs + delayMs, order: nextOrder++, run, process });

export const cancel = (task: Task | undefined): void => {
  if (task !== undefined) task.run = null;
};

export const sleep = (delayMs: number): Promise<void> => new Promise((resolve) => void schedule(delayMs, resolve));

/** Runs `work` in another process, and returns its result to the calling one. Never settles if that process dies. */
export const callIn = <T>(process: TaskOwner, work: () => T | Promise<T>): Promise<T> => {
  const caller = world.current;
  return new Promise((resolve, reject) => {
    const run = async (): Promise<void> => {
      try {
        const result = await work();
        schedule(0, () => resolve(result), caller);
      } catch (error) {
        schedule(0, () => reject(error), caller);
      }
    };
    schedule(0, () => void run(), process);
  });
};

/** Runs tasks until `isDone` returns true or no task is left. */
export const runTasks = async (isDone: () => boolean): Promise<void> => {
  const runUnlessDone = (): void => void (isDone() || runNextTask());
  while (!isDone() && queue.length > 0) {
    for (let count = 0; count < TASKS_PER_TURN; count += 1) realImmediate(runUnlessDone);
    await new Promise((resolve) => realImmediate(resolve));
  }
};

const runNextTask = (): void => {
  for (let task = pop(); task !== undefined; task = pop()) {
    const { run, process } = task;
    if (run === null || process.exit !== null) continue;
    world.nowMs = task.atMs;
    if (process.freezeCount > 0) {
      process.heldTasks.push(task);
      continue;
    }
    world.current = process;
    world.taskCount += 1;
    world.trace = (Math.imul(world.trace, 31) + ((task.atMs * 1_000) % 2 ** 31) + process.pid) | 0;
    run();
    return;
  }
};

/** Queues the tasks that became due while a process was frozen, in their original order. */
export const releaseHeldTasks = (process: TaskOwner): void => {
  for (const task of process.heldTasks.splice(0)) push(Object.assign(task, { atMs: world.nowMs, order: nextOrder++ }));
};

const isBefore = (a: Task, b: Task): boolean => a.atMs < b.atMs || (a.atMs === b.atMs && a.order < b.order);

/** Adds a task to the queue, which is a binary heap. */
const push = (task: Task): Task => {
  let index = queue.length;
  while (index > 0) {
    const parent = queue[(index - 1) >> 1] as Task;
    if (!isBefore(task, parent)) break;
    queue[index] = parent;
    index = (index - 1) >> 1;
  }
  queue[index] = task;
  return task;
};

const pop = (): Task | undefined => {
  const first = queue[0];
  const last = queue.pop();
  if (last === undefined || queue.length === 0) return first;
  let index = 0;
  for (let child = 1; child < queue.length; child = 2 * index + 1) {
    if (child + 1 < queue.length && isBefore(queue[child + 1] as Task, queue[child] as Task)) child += 1;
    if (!isBefore(queue[child] as Task, last)) break;
    queue[index] = queue[child] as Task;
    index = child;
  }
  queue[index] = last;
  return first;
};
