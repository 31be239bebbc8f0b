// The parts of the list of hosts that concern updates. Only administrators may render them.

import type { Host } from '@quorate/core/api/hosts';
import { describeUpdates } from '@quorate/core/hosts/updates';
import { useQueryClient } from '@tanstack/react-query';
import { useState } from 'react';
import { FailureNotice } from '../../components/failure-notice';
import { hostPagePath } from '../../components/host-link';
import { usePageContext } from '../../components/page-context';
import { PageLink } from '../../components/page-link';
import { useConflictReason } from '../../components/tasks/task-queries';
import { useApi, useTRPC } from '../../lib/api-context';
import { capitalize } from '../../lib/format';
import { useApiMutation } from '../../lib/use-api-mutation';
import { Button } from '../../ui/button';
import { StartOperationDialog } from './operation-dialogs';

/** Links to the updates of a host. `host` is undefined until the reports are loaded. */
export const UpdateState = ({ host }: { readonly host: Host | undefined }) => {
  if (!host?.isOnline) return null;
  const updates = host.problem === null ? host.report?.updates : undefined;
  const securityCount = (updates?.security ?? 0) + (updates?.keptBack?.security ?? 0);
  const needsAction = securityCount > 0 || updates?.rebootReason || updates?.checkError || updates?.staleReason;
  const text = updates ? capitalize(describeUpdates(updates, host.quorateVersion)) : 'Not managed';
  return (
    <PageLink
      href={hostPagePath(host.name, 'updates')}
      title={text}
      className={`underline-offset-4 hover:underline ${needsAction ? 'font-medium text-warning' : 'text-soft'}`}
    >
      {text}
    </PageLink>
  );
};

/** The buttons that check, update and upgrade all hosts. */
export const UpdateActions = () => {
  const api = useApi();
  const trpc = useTRPC();
  const queryClient = useQueryClient();
  const conflictReason = useConflictReason('hosts');
  const disabledReason = usePageContext().disabledReasonFor('admin');
  const [openDialog, setOpenDialog] = useState<'update' | 'upgrade' | null>(null);
  const check = useApiMutation({
    run: (input: { name?: string }, idempotency) => api.hostOperations.checkUpdates.mutate(input, idempotency),
    onSettled: () => queryClient.invalidateQueries(trpc.hosts.pathFilter()),
  });
  const lockedReason = disabledReason ?? conflictReason;
  return (
    <>
      <Button size="small" disabledReason={disabledReason} busy={check.isPending} onClick={() => check.mutate({})}>
        Check for updates
      </Button>
      <Button size="small" disabledReason={lockedReason} onClick={() => setOpenDialog('update')}>
        Update all hosts…
      </Button>
      <Button size="small" disabledReason={lockedReason} onClick={() => setOpenDialog('upgrade')}>
        Upgrade Quorate…
      </Button>
      {check.failure && (
        <div className="basis-full pb-1">
          <FailureNotice failure={check.failure} errorTitle="Failed to check for updates" />
        </div>
      )}
      {openDialog && <StartOperationDialog target={{ kind: openDialog }} onClose={() => setOpenDialog(null)} />}
    </>
  );
};
