'use client';

// Values of a VM that the list, the Summary tab and the Hardware tab share.

import type { Vm } from '@quorate/core/api/vms';
import { toBytes } from '@quorate/core/resources/size';
import { Pencil } from 'lucide-react';
import type { ReactNode } from 'react';
import { useNow } from '../../components/clock';
import { formatBytes, formatPlural, formatSpan } from '../../lib/format';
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
    <>
      {running} → <span className="font-medium whitespace-nowrap">{value}</span>
      <span className="block text-xs whitespace-normal text-soft">applies at the next reboot</span>
    </>
  );

type EditableFactProps = {
  readonly name: string;
  /** The button's accessible name, such as "Change the memory". */
  readonly label: string;
  readonly action: MenuAction;
  readonly children: ReactNode;
};

/** A term and its value, with a button that changes the value. */
export const EditableFact = ({ name, label, action, children }: EditableFactProps) => (
  <Fact name={name}>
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

export const CpuValue = ({ vm: { spec, status }, unit }: { readonly vm: Vm; readonly unit?: string }) => {
  const format = (count: number): string => (unit === undefined ? String(count) : formatPlural(count, unit));
  const percent = status.usage?.cpuPercent ?? null;
  return (
    <>
      <PendingValue running={status.running && format(status.running.cpus)} value={format(spec.cpus)} />
      {percent !== null && <span className="block text-xs text-soft">{Math.round(percent)}% used</span>}
    </>
  );
};

/** Shows the guest's own memory use. That of the QEMU process is not shown, because it can exceed the VM's size. */
export const MemoryValue = ({ vm: { spec, status } }: { readonly vm: Vm }) => {
  const usedBytes = status.usage?.guestMemoryBytes ?? null;
  return (
    <>
      <PendingValue
        running={status.running && formatBytes(status.running.memoryBytes)}
        value={formatBytes(toBytes(spec.memory))}
      />
      {usedBytes !== null && <span className="block text-xs text-soft">{formatBytes(usedBytes)} used</span>}
    </>
  );
};

/** The vCPUs and the memory, for a `dl` element. */
export const SizeFacts = ({ vm, actions }: VmPanelProps) => (
  <>
    <EditableFact name="vCPUs" label="Change the vCPUs" action={actions.getAction(vm, 'size')}>
      <CpuValue vm={vm} />
    </EditableFact>
    <EditableFact name="Memory" label="Change the memory" action={actions.getAction(vm, 'memory')}>
      <MemoryValue vm={vm} />
    </EditableFact>
  </>
);

/** The time since the VM was last started, resumed or migrated. Only this component renders on the clock's ticks. */
export const Uptime = ({ vm: { status } }: { readonly vm: Vm }) => {
  const nowMs = useNow();
  return status.state === 'running' && !status.isStale && status.since !== null
    ? formatSpan(nowMs - Date.parse(status.since))
    : '–';
};
