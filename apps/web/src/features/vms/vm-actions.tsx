/** The actions on a VM, shared by the list of VMs and the page of one VM. */

import type { Vm } from '@quorate/core/api/vms';
import { getBlockedReason, isOff } from '@quorate/core/descriptions/blocked-operations';
import { useQuery, useQueryClient } from '@tanstack/react-query';
import {
  Archive,
  ArrowRightLeft,
  Camera,
  Copy,
  Disc,
  FileCode,
  FolderInput,
  HardDrive,
  KeyRound,
  Lock,
  LockOpen,
  type LucideIcon,
  Pause,
  Pencil,
  Play,
  Plug,
  Plus,
  Power,
  PowerOff,
  RotateCcw,
  RotateCw,
  ShieldCheck,
  Tags,
  TextCursorInput,
  Trash2,
  Undo2,
} from 'lucide-react';
import { type ComponentProps, type ComponentType, useState } from 'react';
import { ComputeFailure, JobNotice } from '../../components/compute-components';
import { usePageContext } from '../../components/page-context';
import { ProtectDialog } from '../../components/protect-dialog';
import { TextWithTimes } from '../../components/text-with-times';
import { useYamlView } from '../../components/yaml-view';
import { useApi } from '../../lib/api-context';
import { useComputeMutation } from '../../lib/compute-queries';
import { ProjectScope, useIsMember, useProjects } from '../../lib/project-context';
import { requestWarningsQuery, setRequestWarnings } from '../../lib/request-warnings';
import type { MenuAction } from '../../ui/action-menu';
import { Button } from '../../ui/button';
import { Notice } from '../../ui/notice';
import { CreateBackupDialog } from './backups/backup-dialogs';
import { CloudInitDialog } from './cloud-init-dialog';
import { MigrateDialog } from './migrate-dialog';
import { SaveImageDialog } from './save-image-dialog';
import { CloneDialog, DeleteDialog, ResizeDiskDialog, SnapshotDialog } from './vm-dialogs';
import { MoveDialog, RenameDialog } from './vm-move-dialogs';
import { PowerOffDialog, RebootDialog, ResetDialog, ShutdownDialog } from './vm-power-dialogs';
import { AddNicDialog, HaDialog, SettingsDialog, SizeDialog, VmLabelsDialog } from './vm-value-dialogs';

const DIALOGS = {
  shutdown: ShutdownDialog,
  reboot: RebootDialog,
  stop: PowerOffDialog,
  reset: ResetDialog,
  size: SizeDialog,
  memory: (props: ComponentProps<typeof SizeDialog>) => <SizeDialog {...props} focusesMemory />,
  ha: HaDialog,
  protect: ({ vm, onClose }: ComponentProps<typeof HaDialog>) => (
    <ProtectDialog names={[vm.metadata.fullName]} onClose={onClose} />
  ),
  labels: VmLabelsDialog,
  settings: SettingsDialog,
  addNic: AddNicDialog,
  resize: ResizeDiskDialog,
  snapshot: SnapshotDialog,
  backUp: CreateBackupDialog,
  clone: CloneDialog,
  rename: RenameDialog,
  move: MoveDialog,
  saveImage: SaveImageDialog,
  cloudInit: CloudInitDialog,
  migrate: MigrateDialog,
  delete: DeleteDialog,
} as const;

type ConfirmedAction = keyof typeof DIALOGS;
type ImmediateAction = 'start' | 'pause' | 'resume' | keyof typeof UPDATES;
type VmAction = ConfirmedAction | ImmediateAction;

const ACTION_DISPLAY: Readonly<Record<VmAction, { readonly label: string; readonly icon: LucideIcon }>> = {
  start: { label: 'Start', icon: Play },
  shutdown: { label: 'Shut down…', icon: Power },
  reboot: { label: 'Reboot…', icon: RotateCw },
  migrate: { label: 'Migrate…', icon: ArrowRightLeft },
  labels: { label: 'Edit labels…', icon: Tags },
  protect: { label: 'Protect…', icon: ShieldCheck },
  revert: { label: 'Revert', icon: Undo2 },
  size: { label: 'Change size…', icon: Pencil },
  memory: { label: 'Change memory…', icon: Pencil },
  ha: { label: 'Change high availability…', icon: Pencil },
  settings: { label: 'Change settings…', icon: Pencil },
  addNic: { label: 'Add NIC…', icon: Plus },
  snapshot: { label: 'Snapshot…', icon: Camera },
  backUp: { label: 'Back up…', icon: Archive },
  resize: { label: 'Resize disk…', icon: HardDrive },
  clone: { label: 'Clone…', icon: Copy },
  rename: { label: 'Rename…', icon: TextCursorInput },
  move: { label: 'Move to project…', icon: FolderInput },
  saveImage: { label: 'Save as image…', icon: Disc },
  cloudInit: { label: 'Reset keys or password…', icon: KeyRound },
  pause: { label: 'Pause', icon: Pause },
  resume: { label: 'Resume', icon: Play },
  reset: { label: 'Reset…', icon: RotateCcw },
  stop: { label: 'Power off…', icon: PowerOff },
  lock: { label: 'Protect from deletion', icon: Lock },
  unlock: { label: 'Remove deletion protection', icon: LockOpen },
  endIsolation: { label: 'End isolation', icon: Plug },
  exemptFromHa: { label: 'Mark as needing no HA', icon: Pencil },
  exemptFromBackup: { label: 'Mark as needing no backup', icon: Pencil },
  delete: { label: 'Delete…', icon: Trash2 },
};

/** The actions that are one update of the VM. */
const UPDATES = {
  lock: { spec: { deletionProtection: true } },
  unlock: { spec: { deletionProtection: false } },
  endIsolation: { spec: { isolated: false } },
  exemptFromHa: { spec: { needsHa: false } },
  exemptFromBackup: { spec: { needsBackup: false } },
  revert: { revert: true },
} as const;

const isUpdate = (action: VmAction): action is keyof typeof UPDATES => action in UPDATES;
const needsDialog = (action: VmAction): action is ConfirmedAction => action in DIALOGS;

const EDITS = ['size', 'memory', 'ha', 'settings', 'addNic'] as const;
const isEdit = (action: VmAction): action is (typeof EDITS)[number] => EDITS.some((edit) => edit === action);

/** Returns why the VM's state does not allow an action, or null. */
const getStateReason = (vm: Vm, action: VmAction): string | null => {
  if (action === 'labels' || action === 'protect') return null;
  if (isUpdate(action) || isEdit(action)) return getBlockedReason(vm, 'edit');
  return getBlockedReason(vm, action === 'backUp' ? 'snapshot' : action);
};

/** The actions to offer by menu group. The first action is the one that changes the VM's current power state. */
const listOfferedActions = (vm: Vm): Readonly<Record<string, readonly VmAction[]>> => {
  const isPaused = getBlockedReason({ ...vm, status: { ...vm.status, task: null, conditions: [] } }, 'resume') === null;
  const power = isOff(vm) ? 'start' : isPaused ? 'resume' : 'shutdown';
  return {
    Power: [power, 'reboot', ...(isPaused ? [] : (['pause'] as const)), 'reset', 'stop'],
    Data: ['protect', 'snapshot', 'backUp', 'clone', 'saveImage'],
    Configuration: ['size', 'resize', 'labels', 'cloudInit'],
    Manage: ['migrate', 'rename', 'move', vm.spec.deletionProtection ? 'unlock' : 'lock', 'delete'],
  };
};

/**
 * Provides the actions on VMs, together with their dialogs and error messages.
 * @param vms - The VMs on the page. An open dialog follows the current state of its VM in this list.
 * @returns `getAction` and `getActions` describe buttons or menu items. The caller must render `dialog` and `notices`.
 */
export const useVmActions = (vms: readonly Vm[]) => {
  const api = useApi();
  const { disabledReasonFor } = usePageContext();
  const isMember = useIsMember();
  const projectCount = useProjects().data?.items.length;
  const yaml = useYamlView('VM');
  const [open, setOpen] = useState<{ readonly action: ConfirmedAction; readonly vm: Vm } | null>(null);
  const [backup, setBackup] = useState<{ readonly name: string; readonly jobId: string } | null>(null);
  const mutation = useComputeMutation({
    run: ({ action, name }: { action: ImmediateAction; name: string }, idempotency): Promise<unknown> =>
      isUpdate(action)
        ? api.vms.update.mutate({ name, ...UPDATES[action] }, idempotency)
        : api.vms[action].mutate({ name }, idempotency),
  });
  const getAction = (vm: Vm, action: VmAction): MenuAction & { readonly isBusy: boolean } => ({
    ...ACTION_DISPLAY[action],
    disabledReason:
      disabledReasonFor(action === 'move' ? 'admin' : 'developer', vm.metadata.project) ??
      (action === 'move' && projectCount === 1 ? 'Create a second project first.' : null) ??
      getStateReason(vm, action),
    isDanger: action === 'delete',
    isBusy:
      mutation.isPending && mutation.variables?.action === action && mutation.variables.name === vm.metadata.fullName,
    onSelect: () =>
      needsDialog(action) ? setOpen({ action, vm }) : mutation.mutate({ action, name: vm.metadata.fullName }),
  });
  const Dialog: ComponentType<ComponentProps<typeof CreateBackupDialog>> | null = open && DIALOGS[open.action];
  return {
    getAction,
    getActions: (vm: Vm) => [
      ...Object.entries(listOfferedActions(vm)).flatMap(([group, actions]) =>
        actions
          .filter((action) => !isMember || (action !== 'migrate' && action !== 'move'))
          .map((action) => ({ ...getAction(vm, action), action, group })),
      ),
      {
        ...yaml.getAction(vm.metadata.fullName),
        icon: FileCode,
        isBusy: false,
        action: 'yaml',
        group: 'Configuration',
      },
    ],
    dialog:
      open && Dialog ? (
        <ProjectScope value={open.vm.metadata.project}>
          <Dialog
            vm={vms.find(({ metadata }) => metadata.id === open.vm.metadata.id) ?? open.vm}
            onStarted={({ jobId }) => {
              setBackup({ name: open.vm.metadata.fullName, jobId });
              setOpen(null);
            }}
            onClose={() => setOpen(null)}
          />
        </ProjectScope>
      ) : (
        yaml.dialog
      ),
    notices: (
      <>
        <VmRequestWarnings names={vms.map(({ metadata }) => metadata.fullName)} />
        {backup && <JobNotice key={backup.jobId} jobId={backup.jobId} title={`Backing up ${backup.name}`} />}
        <ComputeFailure
          failure={mutation.failure}
          errorTitle={`Failed to ${mutation.variables && isUpdate(mutation.variables.action) ? 'update' : mutation.variables?.action} VM ${mutation.variables?.name}`}
        />
      </>
    ),
  };
};

export type VmActions = ReturnType<typeof useVmActions>;

/** Shows the warnings that the API returned for the user's last change of each of these VMs. */
const VmRequestWarnings = ({ names }: { readonly names: readonly string[] }) => {
  const queryClient = useQueryClient();
  const entries = Object.entries(useQuery(requestWarningsQuery).data ?? {});
  return entries
    .filter(([name, warnings]) => names.includes(name) && warnings.length > 0)
    .map(([name, warnings]) => (
      <Notice
        key={name}
        tone="warning"
        role="status"
        title={`Check the settings of ${name}`}
        actions={
          <Button size="small" onClick={() => setRequestWarnings(queryClient, name, [])}>
            Dismiss
          </Button>
        }
      >
        {warnings.map(({ message, steps }) => (
          <p key={message} className="wrap-anywhere">
            <TextWithTimes text={message} steps={steps} />
          </p>
        ))}
      </Notice>
    ));
};
