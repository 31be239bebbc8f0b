import { toClientError } from '@quorate/client/client-error';
import type { AdoptInput, AdoptState } from '@quorate/core/api/adopt';
import type { JoinCheck } from '@quorate/core/cluster/join-saga';
import { useState } from 'react';
import type { UseFormReturn } from 'react-hook-form';
import { useApiForm } from '../../components/form/use-api-form';
import type { ApiFailure } from '../../lib/api-failure';
import { ADOPT_FORM, type AdoptDraft, type DraftErrors, getFieldForError, toAdoptInput } from './adopt-draft';
import { useAdoptHost } from './adopt-queries';

/** The structured details of a rejected adoption. */
type AdoptErrorDetails = {
  /** The host's error code if the host rejected the request, otherwise the cluster's error code. */
  readonly code: string;
  /** The preflight checks that failed on the host. */
  readonly failed: readonly JoinCheck[];
};

type Rejection = {
  readonly failure: ApiFailure;
  /** The title of the error notice. */
  readonly title: string;
  readonly failed: AdoptErrorDetails['failed'];
  readonly fields: DraftErrors;
};

/** The state and the actions that the steps of the adopt wizard share. */
export type AdoptSteps = {
  readonly draft: AdoptDraft;
  readonly form: UseFormReturn<AdoptDraft, unknown, AdoptInput>;
  /** Saves the current form values in the URL. */
  readonly saveDraft: () => void;
  /** The result of the preflight checks for the current form values, or null if they have not been checked. */
  readonly checkResult: AdoptState | null;
  /** Whether no check failed, so that the host can be adopted. */
  readonly isReady: boolean;
  /** The error from the last attempt to check or adopt the host, or null. */
  readonly rejection: Rejection | null;
  readonly check: () => void;
  readonly isChecking: boolean;
  readonly start: () => void;
  readonly isStarting: boolean;
  /** Returns to the form and keeps its values. */
  readonly retry: () => void;
  /** Returns to an empty form. */
  readonly reset: () => void;
};

const EMPTY_DRAFT: AdoptDraft = { url: '', fingerprint: '', credential: '', name: '', force: false };

/**
 * Holds the state of the adopt wizard. `onProgress` receives the form values and, once the adoption has started, the ID
 * of its join token.
 */
export const useAdoptSteps = (
  initialDraft: AdoptDraft,
  onProgress: (draft: AdoptDraft, tokenId: string | null) => void,
): AdoptSteps => {
  const [checkResult, setCheckResult] = useState<AdoptState | null>(null);
  const checkMutation = useAdoptHost();
  const adoptMutation = useAdoptHost();

  const clearResults = (): void => {
    setCheckResult(null);
    checkMutation.reset();
    adoptMutation.reset();
  };
  const { form, values: draft } = useApiForm({ ...ADOPT_FORM, defaultValues: initialDraft, onChange: clearResults });
  return {
    draft,
    form,
    saveDraft: () => onProgress(draft, null),
    checkResult,
    isReady:
      checkResult !== null &&
      checkResult.error === null &&
      checkResult.checks.every(({ verdict }) => verdict !== 'fail'),
    rejection:
      toRejection(adoptMutation, 'Failed to adopt the host') ?? toRejection(checkMutation, 'Failed to check the host'),
    check: () => {
      if (checkMutation.isPending || adoptMutation.isPending) return;
      adoptMutation.reset();
      setCheckResult(null);
      onProgress(draft, null);
      // Discard the result if the user edits the form while the checks are running.
      const submitted = JSON.stringify(draft);
      checkMutation.mutate(toAdoptInput(draft, true), {
        onSuccess: (state) => JSON.stringify(form.getValues()) === submitted && setCheckResult(state),
      });
    },
    isChecking: checkMutation.isPending,
    start: () =>
      adoptMutation.mutate(toAdoptInput(draft, false), {
        onSuccess: (state) => onProgress(draft, state.tokenId),
        onError: () => setCheckResult(null),
      }),
    isStarting: adoptMutation.isPending,
    retry: () => {
      clearResults();
      onProgress(draft, null);
    },
    reset: () => {
      form.reset(EMPTY_DRAFT);
      clearResults();
      onProgress(EMPTY_DRAFT, null);
    },
  };
};

const toRejection = (
  { error, failure }: Pick<ReturnType<typeof useAdoptHost>, 'error' | 'failure'>,
  title: string,
): Rejection | null => {
  if (failure === null) return null;
  const { code, failed } = getAdoptErrorDetails(error);
  const field = getFieldForError(code);
  return { failure, title, failed, fields: field === null ? {} : { [field]: failure.message } };
};

/**
 * Extracts the error code and the failed checks from the error of a rejected adoption. The cluster has already
 * validated the shape of this data.
 */
const getAdoptErrorDetails = (error: unknown): AdoptErrorDetails => {
  const { code, data } = toClientError(error);
  const { host, failed } = data as { host?: { code?: string }; failed?: readonly JoinCheck[] };
  return { code: host?.code ?? code, failed: Array.isArray(failed) ? failed : [] };
};
