/** Runs one round of an apply: it plans, and then requests every change whose dependencies are ready. See DESIGN.md. */

import { getBudgetDelayMs, isRetryableCode } from '@quorate/client/retry';
import type { Consequence } from '@quorate/core/api/consequences';
import type { Job } from '@quorate/core/api/jobs';
import type {
  AppliedResource,
  ApplyManifestInput,
  ManifestProblem,
  ManifestRound,
  Submitted,
} from '@quorate/core/api/manifests';
import { WarningsSchema } from '@quorate/core/api/warnings';
import { listUnaccepted } from '@quorate/core/consequences/confirmation';
import { toAppError } from '@quorate/core/errors/app-error';
import type { ErrorCode } from '@quorate/core/errors/codes';
import { isJobSettled } from '@quorate/core/jobs/phase';
import { advice, step, stepsOf, type Wording, withSteps } from '@quorate/core/steps/advice';
import * as z from 'zod';
import type { ServiceContext } from '../../platform/context';
import type { ProjectScope } from '../../platform/rpc/project-scope';
import type { RequestContext } from './cluster-view';
import { findProject, toKey, toProblem } from './documents';
import { getHandler } from './handlers';
import type { Step } from './kind-handler';
import { getStage, type Plan, planManifest } from './plan';
import { type PlanItem, toPlannedResource } from './plan-resource';

type ApplyContext = RequestContext & Pick<ServiceContext, 'failpoint'>;
type Progress = Pick<AppliedResource, 'state' | 'jobId' | 'message' | 'warnings'> & {
  readonly problem?: ManifestProblem;
  /** True if the next step can be requested now. */
  readonly isReady?: boolean;
};
/** `replacesVm` holds until the replacement's job has ended, although the plan shows the new VM before that. */
type Entry = {
  readonly item: PlanItem;
  readonly submitted: Submitted;
  readonly replacesVm: boolean;
  progress: Progress;
};

/** A round stops requesting changes after this time, so that the client gets a response and can show progress. */
const ROUND_MS = 3_000;
/** A response with `jobId` means that the work continues in the background, even if the value is null. */
const StepResultSchema = z.object({ jobId: z.string().nullish(), warnings: WarningsSchema }).catch({});

/** Runs one round. Throws the errors of `planManifest`, and temporary errors after which the round can be repeated. */
export const applyRound = async (
  context: ApplyContext,
  input: ApplyManifestInput,
  projects: ProjectScope,
): Promise<ManifestRound> => {
  // The jobs are read first, so that the plan includes the result of every job that counts as finished.
  const jobs = await readSubmittedJobs(context, input.submitted);
  const plan = await planManifest(context, input, projects);
  const problems = [...plan.problems, ...listUnaccepted(plan.consequences, input.acceptConsequences).map(toRejection)];
  if (problems.length > 0) {
    const resources = plan.items.map((item) => ({ ...toPlannedResource(item), state: 'waiting' as const }));
    return { state: 'rejected', resources, problems, submitted: input.submitted };
  }
  const earlier = new Map(input.submitted.map(({ resource, steps }) => [resource, steps]));
  const entries = plan.items.map((item): Entry => {
    const resource = toKey(item);
    const found = jobs.get(resource);
    // The client supplies the job's ID, so it must not be able to read the job of another resource.
    const isOwnJob = found?.payload.name === item.name && found.kind.startsWith(`${item.kind.toLowerCase()}.`);
    const job = isOwnJob ? found : undefined;
    const submitted = { resource, steps: earlier.get(resource) ?? [], jobId: job?.id ?? null };
    const replacesVm = item.kind === 'VM' && (item.action === 'replace' || job?.kind === 'vm.replace');
    return { item, submitted, replacesVm, progress: getProgress(item, submitted.steps, job) };
  });
  const hasState = (state: Progress['state']) => entries.some(({ progress }) => progress.state === state);
  if (!hasState('failed')) await submitReady(context, plan, entries);
  return {
    state: (['failed', 'waiting', 'running'] as const).find(hasState) ?? 'done',
    resources: entries.map(({ item, progress: { state, jobId, message, warnings } }) => ({
      ...toPlannedResource(item),
      state,
      jobId,
      message,
      warnings,
    })),
    problems: entries.flatMap(({ progress }) => progress.problem ?? []),
    submitted: entries.map(({ submitted }) => submitted).filter(({ steps }) => steps.length > 0),
  };
};

const toRejection = ({ message }: Consequence): ManifestProblem => ({
  document: null,
  path: [],
  code: 'CONSEQUENCES_NOT_ACCEPTED',
  message,
  hint: 'Review the plan again, and accept its consequences. In the API, set acceptConsequences to its confirmation.',
});

/** Returns the jobs that have not succeeded yet, by resource. */
const readSubmittedJobs = async ({ findJob }: ApplyContext, submitted: readonly Submitted[]) => {
  const jobs = new Map<string, Job>();
  for (const { resource, jobId } of submitted) {
    const job = jobId === null ? null : await findJob(jobId);
    if (job !== null && job.phase !== 'succeeded') jobs.set(resource, job);
  }
  return jobs;
};

/** One apply calls a procedure at most once for each resource or disk. */
const toStepId = ({ procedure, input }: Step): string => [procedure, input.disk ?? input.slot ?? []].flat().join(' ');

const getProgress = (item: PlanItem, submittedSteps: readonly string[], job: Job | undefined): Progress => {
  const { kind, action, document, current, steps } = item;
  const fail = (code: string, message: string, hint?: Wording): Progress => ({
    state: 'failed',
    jobId: job?.id,
    message,
    problem: {
      document,
      path: [],
      code,
      message: `${toKey(item)}: ${message}`,
      hint: hint?.toString(),
      ...stepsOf(hint),
    },
  });
  if (job !== undefined && isJobSettled(job.phase))
    return fail(
      job.error?.code ?? 'CANCELLED',
      job.error?.message ?? 'the job was canceled',
      job.error?.hint && withSteps(job.error.hint, job.error.steps),
    );

  const repeated = steps.filter((step) => submittedSteps.includes(toStepId(step)));
  const jobId = job?.id ?? current?.jobId;
  const change = action === 'delete' ? undefined : current?.change;
  if (jobId !== undefined || (change !== undefined && change.errorCode === undefined)) {
    const state = repeated.length < steps.length ? 'waiting' : 'running';
    return { state, jobId, message: jobId === undefined ? change?.message : job?.progress?.message };
  }
  if (change?.errorCode !== undefined && submittedSteps.some((id) => id !== getHandler(kind).labelProcedure))
    return fail(change.errorCode, change.message);
  if (repeated.length > 0)
    return fail(
      'CONFLICT',
      'the resource still differs from the manifest after the change',
      advice`Another user may have changed the resource. Review the differences with ${step('apply-manifest', null, '--diff')}, and apply again.`,
    );
  return steps.length > 0 ? { state: 'waiting', isReady: true } : { state: 'done' };
};

/** A VM that is being replaced still holds quota, addresses and ports that the plan gives to other resources. */
const omitBlockedByReplacement = (entries: readonly Entry[]): readonly Entry[] => {
  const first = entries.find(({ replacesVm }) => replacesVm);
  if (first === undefined) return entries;
  return entries.filter(({ item, replacesVm }) => replacesVm || getStage(item) < getStage(first.item));
};

/**
 * Requests changes in order, until a stage must wait for an earlier one, a request fails, or the round's time is up.
 */
const submitReady = async (context: ApplyContext, plan: Plan, entries: readonly Entry[]): Promise<void> => {
  const deadlineMs = context.clock.monotonic() + ROUND_MS;
  let unfinishedStage = Number.POSITIVE_INFINITY;
  let hasUnfinishedVm = false;
  for (const entry of omitBlockedByReplacement(entries)) {
    const { item, submitted } = entry;
    if (getStage(item) > unfinishedStage || (hasUnfinishedVm && item.action === 'delete')) return;
    if (context.clock.monotonic() > deadlineMs) return;
    if (entry.progress.isReady) entry.progress = await submitSteps(context, entry, plan);
    if (entry.progress.state === 'failed') return;
    if (entry.progress.state === 'done') continue;
    // Only a deletion can depend on the result of a VM's change. Other resources just need the VM's record.
    const awaitsRecord = item.action === 'create' && !submitted.steps.includes('vms.create');
    if (item.kind !== 'VM' || item.action === 'delete' || awaitsRecord) unfinishedStage = getStage(item);
    else if (item.steps.length + submitted.steps.length > 0) hasUnfinishedVm = true;
  }
};

/** These errors do not concern a document. They fail the request, so that the client can try another replica. */
const isReplicaFailure = (code: ErrorCode): boolean =>
  isRetryableCode(code) || code === 'INTERNAL' || code === 'CANCELLED' || code === 'OUTCOME_UNKNOWN';

/** Requests the steps of a resource up to the first one that continues in the background, and records them. */
const submitSteps = async (
  { caller, failpoint }: ApplyContext,
  { item, submitted }: Entry,
  { getSetName, consequences }: Plan,
): Promise<Progress> => {
  const options = { project: findProject(item), manifestSet: getSetName(item), consequences };
  let warnings: Progress['warnings'];
  for (const step of item.steps) {
    try {
      const result = StepResultSchema.parse(await caller.run(step, options));
      failpoint('manifest-after-step');
      submitted.steps.push(toStepId(step));
      if (result.warnings !== undefined) warnings = [...(warnings ?? []), ...result.warnings];
      if (result.jobId === undefined) continue;
      submitted.jobId = result.jobId;
      return { state: step === item.steps.at(-1) ? 'running' : 'waiting', jobId: result.jobId ?? undefined, warnings };
    } catch (thrown) {
      const error = toAppError(thrown);
      const { code, message } = error;
      if (code === 'VM_BUSY' || code === 'TOO_MANY_UPDATES') return { state: 'waiting', message, warnings };
      if (getBudgetDelayMs(error) !== null) return { state: 'waiting', message, warnings };
      if (isReplicaFailure(code)) throw error;
      return { state: 'failed', message, warnings, problem: toProblem(error, item.document, step.path) };
    }
  }
  return { state: 'done', warnings };
};
