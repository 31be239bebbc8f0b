import { RESOURCE_KINDS } from '@quorate/core/api/resource-kinds';
import { skipToken, useQuery } from '@tanstack/react-query';
import { Trash2 } from 'lucide-react';
import type { ReactNode } from 'react';
import { useApi } from '../lib/api-context';
import { toApiFailure } from '../lib/api-failure';
import { derivedQueryKey } from '../lib/query-options';
import { ConfirmDialog } from './confirm-dialog';
import { FailureNotice } from './failure-notice';

/** The kinds whose resources can be in use. */
type CheckedKind = 'networks' | 'pools' | 'projects' | 'devices';
type Kind = CheckedKind | 'securityGroups' | 'loadBalancers';

type DeleteResourceDialogProps = {
  readonly kind: Kind;
  readonly name: string;
  /** If true, the user must type the name. */
  readonly asksForName?: boolean;
  readonly onClose: () => void;
  /** Describes the effect of the deletion. */
  readonly children: ReactNode;
};

/** Asks the server whether it would delete a resource. `rejection` shows why not. A kind of null checks nothing. */
export const useDeleteCheck = (kind: CheckedKind | null, name: string) => {
  const api = useApi();
  return useRejection({ kind, name }, kind && (() => api[kind].checkDelete.query({ name })));
};

/** Like `useDeleteCheck`, for any query that fails as the deletion would. It runs again when `params` change. */
export const useRejection = (
  params: Readonly<Record<string, unknown>> & { readonly name: string },
  check: (() => Promise<unknown>) | null,
) => {
  const { name } = params;
  const { isLoading, error } = useQuery({
    queryKey: derivedQueryKey([['checkDelete']], params),
    queryFn: check ?? skipToken,
    // The check would fail after the deletion, while the dialog is still closing.
    staleTime: Number.POSITIVE_INFINITY,
    gcTime: 0,
  });
  if (error === null) return { disabledReason: isLoading ? 'The check has no result yet.' : null, rejection: null };
  const rejection = (
    <FailureNotice tone="warning" failure={toApiFailure(error)} errorTitle={`${name} cannot be deleted now`} />
  );
  return { disabledReason: 'The check has not passed.', rejection };
};

/** Confirms the deletion of a resource. If the server would reject it, the dialog shows the reason instead. */
export const DeleteResourceDialog = ({ kind, name, asksForName, onClose, children }: DeleteResourceDialogProps) => {
  const { noun, scope } = RESOURCE_KINDS[kind];
  const check = useDeleteCheck(kind === 'securityGroups' || kind === 'loadBalancers' ? null : kind, name);
  return (
    <ConfirmDialog
      title={`Delete ${noun} ${name}?`}
      name={asksForName && check.rejection === null ? name : null}
      verb={`Delete ${noun}`}
      icon={Trash2}
      rule={scope === 'project' ? 'developer' : 'admin'}
      disabledReason={check.disabledReason}
      request={(api) =>
        (input: { name: string }, idempotency): Promise<unknown> =>
          kind === 'pools'
            ? api.pools.delete.mutate({ name, confirm: name }, idempotency)
            : api[kind].delete.mutate(input, idempotency)
        }
      input={{ name }}
      refresh="compute"
      errorTitle={`Failed to delete the ${noun}`}
      onClose={onClose}
    >
      {check.rejection ?? <p>{children}</p>}
    </ConfirmDialog>
  );
};
