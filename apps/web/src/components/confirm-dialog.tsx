import { type QueryFilters, useQueryClient } from '@tanstack/react-query';
import { useRef } from 'react';
import { type Trpc, useApi, useTRPC } from '../lib/api-context';
import { useComputeMutation } from '../lib/compute-queries';
import { type IdempotencyOptions, useApiMutation } from '../lib/use-api-mutation';
import { ActionDialog, type ActionProps } from './action-dialog';
import { FailureNotice } from './failure-notice';

type ConfirmDialogProps<Input, Output> = ActionProps & {
  /** The text that the user must type to confirm. Without it, a click is enough. */
  readonly name?: string | null;
  /** Use `primary` for an action that is not destructive. */
  readonly variant?: 'danger' | 'primary';
  /** Selects the API call: `(api) => api.pools.delete.mutate`. */
  readonly request: (api: ReturnType<typeof useApi>) => (input: Input, options: IdempotencyOptions) => Promise<Output>;
  /** The input of the call. Confirming the same input again after an unknown outcome reuses the idempotency key. */
  readonly input: NoInfer<Input>;
  /** The queries to refetch after the call, even if it fails. `compute` sends the call with `useComputeMutation`. */
  readonly refresh?: 'compute' | ((trpc: Trpc) => readonly QueryFilters[]);
  /** Keeps the dialog busy until the listed queries are loaded, so that the next action uses current data. */
  readonly awaitRefresh?: boolean;
  /** The title of the error notice, such as "Failed to remove the user". */
  readonly errorTitle: string;
  /** Called after success instead of `onClose`, even if the dialog is no longer shown. */
  readonly onDone?: (output: NoInfer<Output>) => void;
};

/** The mutation stays in the cache only briefly, because its response can contain a secret. */
const FORGET_RESPONSE_MS = 1_000;

/** Asks the user to confirm an action, sends it as one API call, and closes. The children describe the effect. */
export const ConfirmDialog = <Input, Output>({
  request,
  input,
  refresh,
  awaitRefresh = false,
  errorTitle,
  onDone,
  onClose,
  ...dialog
}: ConfirmDialogProps<Input, Output>) => {
  const api = useApi();
  const trpc = useTRPC();
  const queryClient = useQueryClient();
  // After the user has dismissed this dialog, `onClose` could close another dialog.
  const isDismissed = useRef(false);
  const close = (): void => {
    isDismissed.current = true;
    onClose();
  };
  const refetch = async (): Promise<void> => {
    if (typeof refresh !== 'function') return;
    const loading = Promise.all(refresh(trpc).map((filter) => queryClient.invalidateQueries(filter)));
    if (awaitRefresh) await loading;
  };
  const options = {
    run: (sent: Input, idempotency: IdempotencyOptions) => request(api)(sent, idempotency),
    gcTime: FORGET_RESPONSE_MS,
    onError: refetch,
    onSuccess: async (output: Output) => {
      await refetch();
      if (onDone) onDone(output);
      else if (!isDismissed.current) onClose();
    },
  };
  const computeMutation = useComputeMutation(options);
  const otherMutation = useApiMutation(options);
  const { mutate, isPending, failure } = refresh === 'compute' ? computeMutation : otherMutation;
  return (
    <ActionDialog
      alert
      variant="danger"
      {...dialog}
      busy={isPending}
      action={() => mutate(input)}
      notice={failure && <FailureNotice failure={failure} errorTitle={errorTitle} />}
      onClose={close}
    />
  );
};
