/**
 * The job `vm.backup-scrub`, which checks the structure of a repository and reads the packs that are due. It takes no
 * exclusive lock, and a later attempt continues with the packs that are still unread. See DESIGN.md.
 */
import { formatBytes } from '@quorate/core/text/format';
import type { JobRun } from '../jobs/job-kind';
import type { RepositoryRecord } from '../resources/definitions/vm-backup';
import { recordFailedCheck } from './corruption';
import type { BackupsDeps } from './deps';
import { describeCorruptBackups, inspectManifests, inspectRepository, readPackSteps } from './inspection';
import { getRepository, type OpenRepository, openRepository, updateRepository } from './repositories';
import { getScrubState, isDailyRunDue, planSteps } from './scrub-plan';
import { describeHost } from './trusted-hosts/choose-host';

type Pass = {
  readonly repository: OpenRepository;
  readonly startedAtMs: number;
  /** Stores the problems immediately, so that the health check reports them during a long run. */
  readonly report: (problems: readonly string[]) => Promise<void>;
};

/** Returns the number of bytes that were read. */
const readDuePacks = async (deps: BackupsDeps, { repository, startedAtMs, report }: Pass, run: JobRun) => {
  const { id, node } = repository;
  let readBytes = 0;
  for (;;) {
    const state = getScrubState(await getRepository(deps, id, run.signal));
    const steps = planSteps(state, startedAtMs);
    if (steps.count === 0) return readBytes;
    run.progress({ percent: null, message: `reading packs on ${describeHost(node)} (${formatBytes(readBytes)} read)` });
    const batch = await readPackSteps(deps, { repository, ...steps }, run);
    await report(batch.problems);
    readBytes += batch.readBytes;
    // A failed read may have made all packs due in the meantime.
    const change = (record: RepositoryRecord) => {
      const current = getScrubState(record);
      const nextStep = current.nextStep === state.nextStep ? steps.firstStep + batch.count : current.nextStep;
      return { scrub: { ...current, nextStep } };
    };
    await updateRepository(deps, { id, change }, run.signal);
  }
};

/** Checks a repository once. `isRequestedAgain` is true if a request has arrived since the start. */
const scrubOnce = async (deps: BackupsDeps, id: string, run: JobRun) => {
  const { signal } = run;
  const startedAtMs = Math.round(deps.clock.now());
  const before = await getRepository(deps, id, signal);
  const state = getScrubState(before);
  const { suspectPacks } = state;
  const repository = await openRepository(deps, { id }, signal);
  const problems: string[] = [];
  const report = async (found: readonly string[]): Promise<void> => {
    if (found.length === 0) return;
    problems.push(...found);
    for (const line of found) run.log(line, 'err');
    await recordFailedCheck(deps, { id, lines: problems }, signal);
  };
  run.progress({ percent: null, message: `checking the repository on ${describeHost(repository.node)}` });
  const structure = await inspectRepository(deps, { repository, suspectPackIds: suspectPacks ?? [] }, run);
  await report(structure.problems);
  let readBytes = 0;
  if (structure.isReadable) {
    await report(await inspectManifests(deps, repository, run));
    readBytes = await readDuePacks(deps, { repository, startedAtMs, report }, run);
    if (suspectPacks !== null)
      await report((await inspectRepository(deps, { repository, rereads: true }, run)).problems);
  }
  await report(await describeCorruptBackups(deps, { id }, signal));

  // A requested run never clears a failed check, so that corruption raises an alert even if it is repaired immediately.
  const isDaily = state.requests === 0 || isDailyRunDue(state, startedAtMs);
  let isRequestedAgain = false;
  const finish = (record: RepositoryRecord): Partial<RepositoryRecord> => {
    const current = getScrubState(record);
    const nowMs = Math.round(deps.clock.now());
    isRequestedAgain = current.requests > state.requests;
    const isSuspect = suspectPacks === null || planSteps(current, startedAtMs).count > 0;
    const hasPassed = isDaily && problems.length === 0 && record.lastCheck?.at === before.lastCheck?.at;
    const passed = { at: new Date(nowMs).toISOString(), isIntact: true, readData: false, isDaily, output: '' };
    const scrub = {
      ...current,
      finishedAtMs: isDaily ? nowMs : current.finishedAtMs,
      requests: isRequestedAgain ? current.requests : 0,
      suspectPacks: isSuspect ? current.suspectPacks : null,
      job: current.job && { ...current.job, retryAtMs: 0 },
    };
    return { scrub, lastCheck: hasPassed ? passed : record.lastCheck };
  };
  await updateRepository(deps, { id, change: finish }, signal);
  return { readBytes, isIntact: problems.length === 0, isRequestedAgain };
};

/** Runs the job. Corruption does not fail it, because the health check reports that. An outage does. */
export const runScrubJob = async (deps: BackupsDeps, id: string, run: JobRun) => {
  let readBytes = 0;
  for (;;) {
    const pass = await scrubOnce(deps, id, run);
    readBytes += pass.readBytes;
    if (!pass.isRequestedAgain) return { id, readBytes, isIntact: pass.isIntact };
  }
};
