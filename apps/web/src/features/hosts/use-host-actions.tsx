import { useQueryClient } from '@tanstack/react-query';
import { useState } from 'react';
import { ComputeFailure } from '../../components/compute-components';
import { usePageContext } from '../../components/page-context';
import { refreshTasks } from '../../components/tasks/task-queries';
import { useApi, useTRPC } from '../../lib/api-context';
import { useComputeMutation } from '../../lib/compute-queries';
import { ProjectScope } from '../../lib/project-context';
import { useQueryParams } from '../../lib/use-query-params';
import type { MenuAction } from '../../ui/action-menu';
import { Button } from '../../ui/button';
import { type Host, isInMaintenance } from './join-hosts';
import { MoveVmsDialog } from './move-vms-dialog';
import { StartOperationDialog } from './operation-dialogs';
import { RemoveHostDialog } from './remove-dialog';
import { ReplaceHostDialog } from './replace-dialog';

const LABELS = {
  maintenance: 'Maintenance…',
  update: 'Update…',
  reboot: 'Reboot…',
  replace: 'Replace…',
  remove: 'Remove…',
} as const;
const ACTIONS = Object.keys(LABELS) as (keyof typeof LABELS)[];
type Selection = { readonly action: keyof typeof LABELS | 'move'; readonly host: Host };

/**
 * Returns a function that lists the five actions of a host. Render `dialog` once on the page.
 *
 * @param pageHost - The host whose dialog `?action=` opens.
 */
export const useHostActions = (pageHost?: Host) => {
  const api = useApi();
  const trpc = useTRPC();
  const queryClient = useQueryClient();
  const { disabledReasonFor } = usePageContext();
  const [query, updateQuery] = useQueryParams();
  const [selected, setSelected] = useState<Selection | null>(null);
  const linked = ACTIONS.find((action) => action === query.get('action'));
  // A replacement or a removal takes the host out of the list, and its dialog must stay open.
  if (selected === null && linked && pageHost) setSelected({ action: linked, host: pageHost });
  const [isClosing, setIsClosing] = useState(false);
  if (isClosing && linked === undefined) {
    setIsClosing(false);
    setSelected(null);
  }
  const close = (): void => {
    if (linked) updateQuery({ action: null });
    setIsClosing(true);
  };
  const end = useComputeMutation({
    run: (name: string, idempotency) => api.hosts.endMaintenance.mutate({ name }, idempotency),
    onSuccess: () => Promise.all(refreshTasks(trpc).map((filter) => queryClient.invalidateQueries(filter))),
  });
  const getMaintenanceAction = (host: Host): MenuAction => {
    if (isInMaintenance(host))
      return {
        label: 'End maintenance',
        disabledReason: disabledReasonFor('operator'),
        onSelect: () => end.mutate(host.name),
      };
    // An operator cannot take a host out of service, but can move its VMs away.
    const movesOnly = host.node !== null && disabledReasonFor('admin') !== null;
    return {
      label: LABELS.maintenance,
      disabledReason: disabledReasonFor(movesOnly ? 'operator' : 'admin'),
      onSelect: () => setSelected({ action: movesOnly ? 'move' : 'maintenance', host }),
    };
  };
  const getActions = (host: Host): MenuAction[] =>
    ACTIONS.map((action) =>
      action === 'maintenance'
        ? getMaintenanceAction(host)
        : {
            label: LABELS[action],
            disabledReason: disabledReasonFor('admin'),
            isDanger: action === 'remove',
            onSelect: () => setSelected({ action, host }),
          },
    );
  return {
    getActions,
    failure: <ComputeFailure failure={end.failure} errorTitle={`Failed to end the maintenance of ${end.variables}`} />,
    // An action on a host affects the VMs of all projects.
    dialog: selected && (
      <ProjectScope value={null}>
        <HostDialog {...selected} onMove={() => setSelected({ ...selected, action: 'move' })} onClose={close} />
      </ProjectScope>
    ),
  };
};

type HostDialogProps = Selection & { readonly onMove: () => void; readonly onClose: () => void };

const HostDialog = ({ action, host, onMove, onClose }: HostDialogProps) => {
  const { name, node } = host;
  const moveButton = node && <Button onClick={onMove}>Only move VMs…</Button>;
  if (action === 'move') return <MoveVmsDialog name={name} onClose={onClose} />;
  if (action === 'replace') return <ReplaceHostDialog name={name} onClose={onClose} />;
  if (action === 'remove')
    return (
      <RemoveHostDialog
        host={host}
        extraButtons={Boolean(node?.status.isAlive && node.status.used.vms) && moveButton}
        onClose={onClose}
      />
    );
  return (
    <StartOperationDialog
      target={{ kind: action, name }}
      extraButtons={action === 'maintenance' && moveButton}
      onClose={onClose}
    />
  );
};
