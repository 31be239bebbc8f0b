'use client';

import { createIdempotencyKey } from '@quorate/client/idempotency-key';
import type { OutcomeCheck } from '@quorate/client/unknown-outcome';
import { type UseMutationOptions, type UseMutationResult, useMutation, useQueryClient } from '@tanstack/react-query';
import { useEffect, useState } from 'react';
import { type ApiFailure, isOutcomeUnknown, readFailure } from './api-failure';
import { createOutcomeReporter } from './unconfirmed-changes';

/** How long the dashboard resends a change whose outcome is unknown. */
const CHECK_OUTCOME_MS = 600_000;

/** Goes as the second argument of every `mutate` of the client. */
export type Once = { readonly context: { readonly idempotencyKey: string; readonly checkOutcome: OutcomeCheck } };

type ChangeOptions<Input, Output> = Omit<UseMutationOptions<Output, Error, Input>, 'mutationFn' | 'retry'> & {
  /** Makes the change: `(input, once) => api.noun.verb.mutate(input, once)`. */
  readonly run: (input: Input, once: Once) => Promise<Output>;
};

export type Change<Input, Output> = UseMutationResult<Output, Error, Input> & {
  /** Why the last try did not succeed; null when it did, or before the first. Also set while an unknown outcome is being checked. */
  readonly failure: ApiFailure | null;
};

/**
 * A change that happens once, however often it is tried. The key is made at the click; the client keeps it through its own retries on other replicas,
 * and a second click with the same input keeps it too while nobody knows what became of the first.
 *
 * If a response is lost, the change stays pending and is resent until its result is known.
 */
export const useChange = <Input = void, Output = unknown>({
  run,
  ...options
}: ChangeOptions<Input, Output>): Change<Input, Output> => {
  const [key] = useState(createChangeKey);
  const queryClient = useQueryClient();
  const [reporter] = useState(() => createOutcomeReporter(queryClient));
  const [checking, setChecking] = useState<ApiFailure | null>(null);
  useEffect(reporter.attach, []);
  const mutation = useMutation<Output, Error, Input>({
    ...options,
    retry: false,
    mutationFn: async (input) => {
      const idempotencyKey = key.of(input);
      const onStart: OutcomeCheck['onStart'] = (error) => {
        setChecking({ ...readFailure(error), outcome: 'checking' });
        reporter.checking(idempotencyKey, String(error.data.procedure));
      };
      const finish = (failure: ApiFailure | null): void => {
        key.ended(failure);
        setChecking(null);
        reporter.finished(idempotencyKey, failure);
      };
      try {
        const output = await run(input, {
          context: { idempotencyKey, checkOutcome: { forMs: CHECK_OUTCOME_MS, onStart } },
        });
        finish(null);
        return output;
      } catch (error) {
        finish(readFailure(error));
        throw error;
      }
    },
  });
  if (mutation.isError) return Object.assign(mutation, { failure: readFailure(mutation.error) });
  return Object.assign(mutation, { failure: mutation.isPending ? checking : null });
};

type ChangeKey = {
  /** The key for a change with this input: the one of the last try while nobody knows what became of that, and it asked for the same; else another. */
  readonly of: (input: unknown) => string;
  /** How the last try ended; null: well. */
  readonly ended: (failure: ApiFailure | null) => void;
};

/** The idempotency keys of one button or form. */
export const createChangeKey = (): ChangeKey => {
  let open: { readonly key: string; readonly input: string } | null = null;
  return {
    of: (input) => {
      const text = JSON.stringify(input) ?? '';
      if (open?.input !== text) open = { key: createIdempotencyKey(), input: text };
      return open.key;
    },
    ended: (failure) => {
      if (failure === null || !isOutcomeUnknown(failure)) open = null;
    },
  };
};
