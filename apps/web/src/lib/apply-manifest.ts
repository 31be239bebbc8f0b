/** Applies a manifest in rounds. Replicas keep no state between rounds, so the browser must request each one. */
import { toClientError } from '@quorate/client/client-error';
import { decideRetry, getOverloadDelayMs } from '@quorate/client/retry';
import type { AppliedResource, ApplyManifestInput, ManifestRound, PlannedResource } from '@quorate/core/api/manifests';
import { mergeRound, toInitialState } from '@quorate/core/manifests/plan-review';

/** The state after the latest round. Each resource has the action and the changes of the plan. */
export type ApplyProgress = Omit<ManifestRound, 'submitted'>;

type ApplyOptions = {
  readonly planned: readonly PlannedResource[];
  /** Requests one round with `manifests.applyRound`. */
  readonly requestRound: (submitted: ApplyManifestInput['submitted']) => Promise<ManifestRound>;
  readonly onProgress: (progress: ApplyProgress) => void;
  /** Is called before each further round. If it returns false, no more rounds are requested. */
  readonly shouldContinue: (progress: ApplyProgress) => boolean;
};

/** Each round plans the whole manifest, so the delay doubles while no resource changes its state. */
const DELAY_MS = { min: 250, max: 2_000 };
const MAX_CONSECUTIVE_FAILURES = 30;

/**
 * Runs rounds until all changes have finished or one has failed. A round is retried while the cluster is unavailable,
 * which is safe because each round plans again.
 *
 * @returns The last progress. Its state is `waiting` or `running` only if `shouldContinue` has stopped the rounds.
 * @throws The error of a request that cannot be retried, or that has failed 30 times in a row.
 */
export const applyInRounds = async (options: ApplyOptions): Promise<ApplyProgress> => {
  let progress: ApplyProgress = { state: 'waiting', problems: [], resources: options.planned.map(toInitialState) };
  let submitted: ManifestRound['submitted'] = [];
  let delayMs = DELAY_MS.min;
  let failures = 0;
  options.onProgress(progress);
  do {
    try {
      const round = await options.requestRound(submitted);
      const { state, problems } = round;
      const resources = state === 'rejected' ? progress.resources : mergeRound(progress.resources, round.resources);
      const hasProgressed = listStates(resources) !== listStates(progress.resources);
      delayMs = hasProgressed ? DELAY_MS.min : Math.min(2 * delayMs, DELAY_MS.max);
      submitted = round.submitted;
      failures = 0;
      progress = { state, problems, resources };
      options.onProgress(progress);
      if (state !== 'waiting' && state !== 'running') break;
    } catch (thrown) {
      const retryDelayMs = getRetryDelayMs(thrown);
      failures += 1;
      if (retryDelayMs === null || failures >= MAX_CONSECUTIVE_FAILURES) throw thrown;
      delayMs = retryDelayMs;
    }
    await new Promise((resolve) => setTimeout(resolve, delayMs));
  } while (options.shouldContinue(progress));
  return progress;
};

const listStates = (resources: readonly AppliedResource[]): string => resources.map(({ state }) => state).join();

const getRetryDelayMs = (thrown: unknown): number | null => {
  const error = toClientError(thrown);
  const { code } = error;
  const isRetryable =
    code === 'OUTCOME_UNKNOWN' || decideRetry({ kind: 'query', hasKey: false, code }).next !== 'give-up';
  return getOverloadDelayMs(error) ?? (isRetryable ? DELAY_MS.max : null);
};
