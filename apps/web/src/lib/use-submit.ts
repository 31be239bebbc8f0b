import { useState, useTransition } from 'react';
import { type ApiFailure, toApiFailure } from './api-failure';

export type Submit = {
  readonly isBusy: boolean;
  /** The error of the last attempt, or null if it succeeded. */
  readonly failure: ApiFailure | null;
  /** Runs the action, unless the previous one is still in progress. */
  readonly submit: (action: () => Promise<void>) => void;
};

/**
 * Tracks the submission of a form that is shown before sign-in, where there is no query cache. After sign-in, use
 * `useApiMutation`.
 */
export const useSubmit = (initialFailure: ApiFailure | null = null): Submit => {
  const [failure, setFailure] = useState(initialFailure);
  const [isBusy, start] = useTransition();
  return {
    isBusy,
    failure,
    submit: (action) => {
      if (isBusy) return;
      start(async () => {
        try {
          await action();
          setFailure(null);
        } catch (error) {
          setFailure(toApiFailure(error));
        }
      });
    },
  };
};
