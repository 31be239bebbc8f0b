/** The simulator's program. It runs the one simulation that its argument requests, and prints the result as JSON. */

import { getCurrentProcess } from './kernel/host';
import { createRandom } from './kernel/random';
import { runTasks, schedule, world } from './kernel/world';
import { printLine, readCpuSeconds } from './node/install';
import { unmodeledCalls } from './node/unmodeled';
import type { Request, Result } from './protocol';
import { planRandomRun } from './random-run';
import { scenarios, WaitTimeout } from './scenario';
import { record, violate } from './timeline';

const describe = (error: unknown): string => (error instanceof Error ? (error.stack ?? error.message) : String(error));

/** The code of a killed process can run until its next `await`, and its errors mean nothing. */
const onUnhandledError = (error: unknown): void => {
  if (world.current.exit === null) violate(`unhandled error in ${getCurrentProcess().name}: ${describe(error)}`);
};

const simulate = async ({
  seed,
  scenario,
  faultMinutes = 5,
  log = 'silent',
}: Request): Promise<Pick<Result, 'outcome' | 'reason' | 'summary'>> => {
  Object.assign(world, { seed, random: createRandom(seed, 'models') });
  record.logLevel = log;
  // Faults cause thousands of errors, and their stack traces would cost a tenth of a run.
  if (log !== 'debug') Error.stackTraceLimit = 0;
  const plan =
    scenario === undefined
      ? planRandomRun(seed, faultMinutes)
      : { run: scenarios.get(scenario), mayWait: false, summary: undefined };
  let isDone = false;
  let waitReason: string | undefined;
  const run = async (): Promise<void> => {
    try {
      await plan.run?.();
    } catch (error) {
      if (error instanceof WaitTimeout && plan.mayWait) waitReason = error.message;
      else violate(error instanceof WaitTimeout ? error.message : describe(error));
    }
    isDone = true;
  };
  schedule(0, () => void run());
  await runTasks(() => isDone || record.violation !== null || unmodeledCalls.size > 0);
  if (unmodeledCalls.size > 0) violate(`the simulator has no model of ${[...unmodeledCalls].join(', ')}`);
  if (!isDone || plan.run === undefined) violate('the scenario does not exist or cannot continue');
  const { summary } = plan;
  if (record.violation !== null) return { outcome: 'failed', reason: record.violation, summary };
  return { outcome: waitReason === undefined ? 'passed' : 'waiting', reason: waitReason, summary };
};

process.on('unhandledRejection', onUnhandledError).on('uncaughtException', onUnhandledError);
const request: Request = JSON.parse(process.argv[2] ?? '');
const result: Result = {
  ...(request.isListing ? { outcome: 'passed', titles: [...scenarios.keys()] } : await simulate(request)),
  simulatedSeconds: Math.round(world.nowMs / 1_000),
  cpuSeconds: readCpuSeconds(),
  faultCount: record.faultCount,
  trace: `${(world.trace >>> 0).toString(16)}/${world.taskCount}`,
};
printLine(JSON.stringify(result));
process.exit(0);
