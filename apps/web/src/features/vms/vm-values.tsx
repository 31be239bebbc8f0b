// Values of a VM that the list, the Summary tab and the Hardware tab share.

import type { Vm } from '@quorate/core/api/vms';
import { toBytes } from '@quorate/core/resources/size';
import { Pencil, Play } from 'lucide-react';
import type { ReactNode } from 'react';
import { useNow } from '../../components/clock';
import { formatBytes, formatSpan } from '../../lib/format';
import type { MenuAction } from '../../ui/action-menu';
import { Button } from '../../ui/button';
import { Fact } from '../../ui/fact';
import type { VmActions } from './vm-actions';

export type VmPanelProps = { readonly vm: Vm; readonly actions: VmActions };

/** Shows a value that changes at the next reboot as "old → new". `running` is undefined if nothing is pending. */
export const PendingValue = ({ running, value }: { readonly running: string | undefined; readonly value: string }) =>
  running === undefined || running === value ? (
    value
  ) : (
    <span title="Pending until the next reboot">
      {running} → <span className="font-medium whitespace-nowrap">{value}</span>
    </span>
  );

type ActionButtonProps = { readonly action: ReturnType<VmActions['getAction']>; readonly size?: 'small' | 'normal' };

export const ActionButton = ({ action, size = 'normal' }: ActionButtonProps) => (
  <Button
    size={size}
    variant={action.icon === Play ? 'primary' : 'secondary'}
    icon={action.icon}
    disabledReason={action.disabledReason}
    busy={action.isBusy}
    onClick={action.onSelect}
  >
    {action.label}
  </Button>
);

type EditableFactProps = {
  readonly name: string;
  /** The button's accessible name, such as "Change the memory". */
  readonly label: string;
  readonly action: MenuAction;
  readonly wide?: boolean;
  readonly children: ReactNode;
};

/** A term and its value, with a button that changes the value. */
export const EditableFact = ({ name, label, action, wide = false, children }: EditableFactProps) => (
  <Fact name={name} wide={wide}>
    <span className="flex items-start gap-1">
      <span className="min-w-0 wrap-anywhere">{children}</span>
      <span className="-my-1 shrink-0">
        <Button
          size="small"
          variant="quiet"
          icon={Pencil}
          disabledReason={action.disabledReason ?? null}
          onClick={action.onSelect}
        >
          <span className="sr-only">{label}</span>
        </Button>
      </span>
    </span>
  </Fact>
);

/** The vCPUs and the memory, for a `dl` element. */
export const SizeFacts = ({ vm, actions }: VmPanelProps) => (
  <>
    <EditableFact name="vCPUs" label="Change the vCPUs" action={actions.getAction(vm, 'size')}>
      <PendingValue running={vm.status.running?.cpus.toString()} value={String(vm.spec.cpus)} />
    </EditableFact>
    <EditableFact name="Memory" label="Change the memory" action={actions.getAction(vm, 'memory')}>
      <PendingValue
        running={vm.status.running && formatBytes(vm.status.running.memoryBytes)}
        value={formatBytes(toBytes(vm.spec.memory))}
      />
    </EditableFact>
  </>
);

/** The time since the VM was last started or resumed. Only this component renders on the clock's ticks. */
export const Uptime = ({ vm: { status } }: { readonly vm: Vm }) => {
  const nowMs = useNow();
  return status.state === 'running' && !status.isStale && status.since !== null
    ? formatSpan(nowMs - Date.parse(status.since))
    : '–';
};
