// The dialogs that confirm a shutdown, a reboot, a power-off or a reset. Each dialog submits the request itself.

import type { Vm } from '@quorate/core/api/vms';
import { RebootVmInputSchema, StopVmInputSchema } from '@quorate/core/api/vms';
import { Power, PowerOff, RotateCcw, RotateCw } from 'lucide-react';
import { ConfirmDialog } from '../../components/confirm-dialog';
import { FormCheckbox, FormSelect } from '../../components/form/fields';
import { FormDialog } from '../../components/form/form-dialog';
import { useApiForm } from '../../components/form/use-api-form';
import { useApi } from '../../lib/api-context';
import { useComputeMutation } from '../../lib/compute-queries';
import { useVmPlan } from './vm-plan';

type Props = { readonly vm: Vm; readonly onClose: () => void };

const TIMEOUT_OPTIONS = [
  { value: '30s', label: '30 seconds' },
  { value: '2m', label: '2 minutes' },
  { value: '10m', label: '10 minutes' },
] as const;

type Timeout = (typeof TIMEOUT_OPTIONS)[number]['value'];

/** Asks the guest to shut down (ACPI), and optionally powers off the VM if the guest does not. */
export const ShutdownDialog = ({ vm, onClose }: Props) => {
  const name = vm.metadata.fullName;
  const api = useApi();
  const { form, control, values } = useApiForm({
    schema: StopVmInputSchema,
    defaultValues: { wait: '2m' as Timeout, force: false },
    toInput: (options) => ({ name, ...options }),
  });
  const stop = useComputeMutation({
    run: (input: { wait: Timeout; force: boolean }, idempotency) =>
      api.vms.stop.mutate({ name, ...input }, idempotency),
    onSuccess: onClose,
  });
  return (
    <FormDialog
      form={form}
      title={`Shut down ${name}?`}
      description="If the guest does not shut down in time, the VM keeps running."
      verb="Shut down"
      icon={Power}
      isDanger={values.force}
      mutation={stop}
      errorTitle="Failed to shut down the VM"
      onSubmit={(input) => stop.mutate(input)}
      onClose={onClose}
    >
      <FormSelect control={control} name="wait" label="Timeout" options={TIMEOUT_OPTIONS} />
      <FormCheckbox control={control} name="force">
        Power off the VM when the timeout expires
        <span className="block text-xs text-soft">Data that the guest has not written to disk is lost.</span>
      </FormCheckbox>
    </FormDialog>
  );
};

/** Shuts the guest down gracefully and starts the VM again, which applies pending changes. */
export const RebootDialog = ({ vm, onClose }: Props) => {
  const name = vm.metadata.fullName;
  const api = useApi();
  const { form, control } = useApiForm({
    schema: RebootVmInputSchema,
    defaultValues: { wait: '2m' as Timeout },
    toInput: ({ wait }) => ({ name, wait }),
  });
  const plan = useVmPlan(vm, { type: 'reboot' });
  const reboot = useComputeMutation({
    run: (timeout: Timeout, idempotency) => api.vms.reboot.mutate({ name, wait: timeout }, idempotency),
    onSuccess: onClose,
  });
  return (
    <FormDialog
      form={form}
      title={`Reboot ${name}?`}
      description="Pending changes are applied. If the guest does not shut down in time, the VM keeps running."
      verb="Reboot"
      icon={RotateCw}
      disabledReason={plan.disabledReason}
      mutation={reboot}
      errorTitle="Failed to reboot the VM"
      onSubmit={({ wait }) => reboot.mutate(wait)}
      onClose={onClose}
    >
      <FormSelect control={control} name="wait" label="Timeout" options={TIMEOUT_OPTIONS} />
      {plan.content}
    </FormDialog>
  );
};

/** Stops the VM immediately, without involving the guest. */
export const PowerOffDialog = ({ vm, onClose }: Props) => {
  const name = vm.metadata.fullName;
  return (
    <ConfirmDialog
      title={`Power off ${name}?`}
      verb="Power off"
      icon={PowerOff}
      rule="developer"
      request={(api) => api.vms.stop.mutate}
      input={{ name, force: true }}
      refresh="compute"
      errorTitle="Failed to power off the VM"
      onClose={onClose}
    >
      <p>
        The VM stops immediately, without shutting down the guest. Data that the guest has not written to disk is lost.
      </p>
    </ConfirmDialog>
  );
};

/** Confirms a hard reset, which restarts the VM without shutting down the guest. */
export const ResetDialog = ({ vm, onClose }: Props) => {
  const name = vm.metadata.fullName;
  return (
    <ConfirmDialog
      title={`Reset ${name}?`}
      verb="Reset VM"
      icon={RotateCcw}
      rule="developer"
      request={(api) => api.vms.reset.mutate}
      input={{ name }}
      refresh="compute"
      errorTitle="Failed to reset the VM"
      onClose={onClose}
    >
      <p>
        A hard reset restarts the VM immediately, without shutting down the guest. Data that the guest has not written
        to disk is lost.
      </p>
    </ConfirmDialog>
  );
};
