// The requests of the Apply manifest page: the preview, and the rounds that apply it.

import type { ManifestPlan } from '@quorate/core/api/manifests';
import { describeApplyOutcome } from '@quorate/core/manifests/apply-outcome';
import { locateProblem } from '@quorate/core/manifests/parse';
import { findPruneProblem, isDestructive, isSamePlan, toResourceKey } from '@quorate/core/manifests/plan-review';
import { useMutation } from '@tanstack/react-query';
import { useEffect, useRef, useState } from 'react';
import { type ApiClient, useApi } from '../../lib/api-context';
import { toApiFailure } from '../../lib/api-failure';
import { type ApplyProgress, applyInRounds } from '../../lib/apply-manifest';
import { useRefreshCompute } from '../../lib/compute-queries';
import { type ManifestDraft, parseDraft, toGeneralProblem } from './manifest-draft';

/** The plan of one draft. `hasChanged` means that it replaces a plan that the user had tried to apply. */
export type Preview = ReturnType<typeof parseDraft> &
  Omit<ManifestPlan, 'problems'> & {
    readonly draft: ManifestDraft;
    readonly hasChanged: boolean;
  };

/** The mutations are not kept in the cache, because their input can contain secrets. */
const UNCACHED = { gcTime: 0, retry: false } as const;

/**
 * Previews a draft and applies that preview. `preview` is kept when the draft changes, so the caller must compare its
 * `draft` with the current one.
 */
export const useManifestApply = () => {
  const api = useApi();
  const refresh = useRefreshCompute();
  const [preview, setPreview] = useState<Preview | null>(null);
  const [progress, setProgress] = useState<ApplyProgress | null>(null);
  const [outcome, setOutcome] = useState<readonly string[]>([]);
  const control = useRef({ isStopped: false, isShown: true });
  useEffect(() => {
    const { current } = control;
    current.isShown = true;
    return () => {
      current.isShown = false;
    };
  }, []);
  const plan = useMutation({
    ...UNCACHED,
    mutationFn: (draft: ManifestDraft) => requestPreview(api, draft),
    onSuccess: setPreview,
  });
  const apply = useMutation({
    ...UNCACHED,
    mutationFn: async (reviewed: Preview): Promise<void> => {
      control.current.isStopped = false;
      // Each round plans again, so a change to the cluster since the preview would be overwritten without being shown.
      const latest = await requestPreview(api, reviewed.draft);
      if (latest.problems.length > 0 || !isSamePlan(latest, reviewed))
        return setPreview({ ...latest, hasChanged: true });
      const { resources: planned, draft } = reviewed;
      const input = {
        ...reviewed.input,
        allowDataLoss: planned.some(({ destroysData }) => destroysData),
        confirmed: planned.filter(isDestructive).map(toResourceKey),
        acceptConsequences: reviewed.confirmation,
      };
      const { state: finalState, resources } = await applyInRounds({
        planned,
        requestRound: (submitted) => api.manifests.applyRound.mutate({ ...input, submitted }, inProject(draft)),
        onProgress: setProgress,
        // After the user has opened another page, the remaining changes are still requested, but not followed.
        shouldContinue: ({ state }) => !control.current.isStopped && (state === 'waiting' || control.current.isShown),
      });
      if (finalState === 'done' || finalState === 'running') return;
      const remaining = await api.manifests.plan.mutate(reviewed.input, inProject(draft)).catch(() => null);
      setOutcome(describeApplyOutcome(resources, remaining));
    },
    onSettled: refresh,
  });
  useUnloadWarning(apply.isPending && progress?.state !== 'running');
  return {
    preview,
    progress,
    /** What an apply that did not finish has and has not changed. */
    outcome,
    isPlanning: plan.isPending,
    isApplying: apply.isPending,
    planFailure: plan.isError ? toApiFailure(plan.error) : null,
    applyFailure: apply.isError ? toApiFailure(apply.error) : null,
    requestPlan: (draft: ManifestDraft): void => {
      apply.reset();
      setPreview(null);
      setProgress(null);
      setOutcome([]);
      plan.mutate(draft);
    },
    apply: apply.mutate,
    stop: (): void => {
      control.current.isStopped = true;
    },
  };
};

const inProject = ({ project }: ManifestDraft) => ({ context: { project: project ?? undefined } });

const requestPreview = async (api: ApiClient, draft: ManifestDraft): Promise<Preview> => {
  const parsed = parseDraft(draft);
  const preview = { ...parsed, draft, resources: [], hasChanged: false };
  if (parsed.problems.length > 0) return preview;
  const { problems, ...plan } = await api.manifests.plan.mutate(parsed.input, inProject(draft));
  const { resources } = plan;
  if (problems.length > 0)
    return { ...preview, problems: problems.map((problem) => locateProblem(parsed.documents, problem)) };
  const set = parsed.input.prune ? parsed.input.set : undefined;
  if (set === undefined) return { ...preview, ...plan };
  const readSet = async () => (await api.manifests.export.query({ set }, inProject(draft))).documents;
  const problem = await findPruneProblem(set, resources, readSet);
  return { ...preview, ...(problem === null ? plan : { problems: [toGeneralProblem(problem.message, problem.hint)] }) };
};

/** Asks before the browser tab closes, because that would leave the remaining changes unapplied. */
const useUnloadWarning = (isActive: boolean): void =>
  useEffect(() => {
    if (!isActive) return;
    const warn = (event: BeforeUnloadEvent): void => event.preventDefault();
    addEventListener('beforeunload', warn);
    return () => removeEventListener('beforeunload', warn);
  }, [isActive]);
