'use client';

import type { PullInInput, PullInState } from '@quorate/core/api/push-join';
import { useState } from 'react';
import type { UseFormReturn } from 'react-hook-form';
import { useApiForm } from '../../components/form/use-api-form';
import type { ApiFailure } from '../../lib/api-failure';
import { type DraftProblems, fieldOf, inputOf, PULL_IN_FORM, type PullInDraft } from './pull-in-draft';
import { usePullIn } from './pull-in-queries';
import { type RefusalFacts, refusalFacts } from './refusal-facts';

type Refused = {
  readonly failure: ApiFailure;
  readonly what: string;
  readonly failed: RefusalFacts['failed'];
  readonly fields: DraftProblems;
};

export type PullInSteps = {
  readonly draft: PullInDraft;
  readonly form: UseFormReturn<PullInDraft, unknown, PullInInput>;
  readonly settle: () => void;
  /** What the checks found about the draft as it is; null while they were not asked. */
  readonly checked: PullInState | null;
  /** Every check passed: the host can be pulled in. */
  readonly isReady: boolean;
  /** Why the host could not be checked, or pulled in; null when it could. */
  readonly refused: Refused | null;
  readonly check: () => void;
  readonly isChecking: boolean;
  readonly start: () => void;
  readonly isStarting: boolean;
  /** Back to the form: as it is, or empty. */
  readonly retry: () => void;
  readonly beginAnew: () => void;
};

const emptyDraft: PullInDraft = { url: '', fingerprint: '', credential: '', name: '', force: false };

/** What the steps of the wizard share. `onProgress` gets the draft and the host that is followed. */
export const usePullInSteps = (
  firstDraft: PullInDraft,
  onProgress: (draft: PullInDraft, tokenId: string | null) => void,
): PullInSteps => {
  const [checked, setChecked] = useState<PullInState | null>(null);
  const checking = usePullIn();
  const starting = usePullIn();

  const forget = (): void => {
    setChecked(null);
    checking.reset();
    starting.reset();
  };
  const { form, values: draft } = useApiForm({ ...PULL_IN_FORM, defaultValues: firstDraft, onChange: forget });
  return {
    draft,
    form,
    settle: () => onProgress(draft, null),
    checked,
    isReady: checked !== null && checked.error === null && checked.checks.every(({ verdict }) => verdict !== 'fail'),
    refused: refusedOf(starting, 'Failed to adopt the host') ?? refusedOf(checking, 'Failed to check the host'),
    check: () => {
      if (checking.isPending || starting.isPending) return;
      starting.reset();
      setChecked(null);
      onProgress(draft, null);
      // What was changed meanwhile has not been checked.
      const submitted = JSON.stringify(draft);
      checking.mutate(inputOf(draft, true), {
        onSuccess: (state) => JSON.stringify(form.getValues()) === submitted && setChecked(state),
      });
    },
    isChecking: checking.isPending,
    start: () =>
      starting.mutate(inputOf(draft, false), {
        onSuccess: (state) => onProgress(draft, state.tokenId),
        onError: () => setChecked(null),
      }),
    isStarting: starting.isPending,
    retry: () => {
      forget();
      onProgress(draft, null);
    },
    beginAnew: () => {
      form.reset(emptyDraft);
      forget();
      onProgress(emptyDraft, null);
    },
  };
};

const refusedOf = (
  { error, failure }: Pick<ReturnType<typeof usePullIn>, 'error' | 'failure'>,
  what: string,
): Refused | null => {
  if (failure === null) return null;
  const { code, failed } = refusalFacts(error);
  const field = fieldOf(code);
  return { failure, what, failed, fields: field === null ? {} : { [field]: failure.message } };
};
