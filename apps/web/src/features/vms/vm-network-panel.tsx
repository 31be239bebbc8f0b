'use client';

import { type UpdateVmInput, UpdateVmInputSchema, type Vm } from '@quorate/core/api/vms';
import { formatForward } from '@quorate/core/vms/forward';
import { Pencil, Save } from 'lucide-react';
import { useState } from 'react';
import { LINK_CLASSES } from '../../components/compute-components';
import { FormDialog } from '../../components/form/form-dialog';
import { useApiForm } from '../../components/form/use-api-form';
import { connectionCheckPath, loadBalancerPath } from '../../components/network-display';
import { usePageContext } from '../../components/page-context';
import { PageLink } from '../../components/page-link';
import { useApi } from '../../lib/api-context';
import { useComputeMutation, useLoadBalancers } from '../../lib/compute-queries';
import { toUpdateInput } from '../../lib/resources';
import { Button } from '../../ui/button';
import { CopyBlock } from '../../ui/copy-block';
import { Fact } from '../../ui/fact';
import { Panel } from '../../ui/panel';
import { getBlockedReason } from './describe-vm';
import { toNicDrafts, toNicRequests, validateNics } from './vm-draft';
import { NicFields } from './vm-fields';

/** Shows a VM's DNS names, load balancers, port forwards and SSH commands on its Summary tab. */
export const VmNetworkPanel = ({ vm }: { readonly vm: Vm }) => {
  const dnsNames = [...new Set(vm.status.nics.flatMap(({ dnsName }) => dnsName ?? []))];
  const forwards = vm.status.nics.flatMap((nic) => nic.forwards.map((forward) => formatForward(forward)));
  const actions = (
    <>
      <PageLink href={connectionCheckPath({ to: vm.metadata.fullName })} className={`text-xs ${LINK_CLASSES}`}>
        Check a connection
      </PageLink>
      <EditNicsButton vm={vm} />
    </>
  );
  return (
    <Panel title="Networking" actions={actions}>
      <dl className="grid gap-4 wrap-anywhere sm:grid-cols-2 2xl:grid-cols-3">
        <Fact name="DNS names">{dnsNames.join(', ') || 'None'}</Fact>
        <Fact name="Load balancers">
          <LoadBalancers vmName={vm.metadata.fullName} />
        </Fact>
        <Fact name="Forwarded ports (node:VM)">{forwards.join(', ') || 'None'}</Fact>
      </dl>
      {vm.status.nics.length > 0 && (
        <div className="grid gap-4 pt-4">
          <SshCommands vm={vm} />
        </div>
      )}
    </Panel>
  );
};

export const SshCommands = ({ vm: { metadata, status } }: { readonly vm: Vm }) => (
  <>
    <CopyBlock
      label="SSH through the API"
      text={`quorate ssh ${metadata.fullName}`}
      hint="Works when the guest has booted"
    />
    {status.ssh && <CopyBlock label="Direct SSH command" text={status.ssh.command} />}
  </>
);

export const EditNicsButton = ({ vm }: { readonly vm: Vm }) => {
  const disabledReason = usePageContext().disabledReasonFor('developer') ?? getBlockedReason(vm, 'edit');
  // The dialog edits the VM as it was when the dialog opened.
  const [editedVm, setEditedVm] = useState<Vm | null>(null);
  return (
    <>
      <Button size="small" icon={Pencil} disabledReason={disabledReason} onClick={() => setEditedVm(vm)}>
        Edit NICs…
      </Button>
      {editedVm && <NicsDialog vm={editedVm} onClose={() => setEditedVm(null)} />}
    </>
  );
};

const LoadBalancers = ({ vmName }: { readonly vmName: string }) => {
  const query = useLoadBalancers();
  if (query.data === undefined) return query.isError ? 'Unavailable' : 'Loading…';
  const matches = query.data.items.flatMap(({ metadata, status }) =>
    status.backends.filter(({ vm }) => vm === vmName).map(({ health }) => ({ name: metadata.fullName, health })),
  );
  if (matches.length === 0) return 'None';
  return matches.map(({ name, health }) => (
    <span key={name} className="block pb-1">
      <PageLink href={loadBalancerPath(name)} className={LINK_CLASSES}>
        {name}
      </PageLink>{' '}
      <span className="text-soft">(health: {health})</span>
    </span>
  ));
};

const NicsDialog = ({ vm, onClose }: { readonly vm: Vm; readonly onClose: () => void }) => {
  const api = useApi();
  const { form, values } = useApiForm({
    schema: UpdateVmInputSchema,
    defaultValues: { nics: toNicDrafts(vm) },
    toInput: ({ nics }) => toUpdateInput(vm, { spec: { nics: toNicRequests(nics) } }),
  });
  const edit = useComputeMutation({
    run: (input: UpdateVmInput, idempotency) => api.vms.update.mutate(input, idempotency),
    onSuccess: onClose,
  });
  return (
    <FormDialog
      form={form}
      title={`Edit the NICs of ${vm.metadata.fullName}`}
      description="Port forwards and filters can be changed while the VM runs. If a change requires a reboot, the VM's page shows it as pending."
      verb="Save"
      icon={Save}
      disabledReason={form.formState.isDirty ? validateNics(values.nics) : 'There are no changes to save.'}
      mutation={edit}
      errorTitle="Failed to update the VM"
      onSubmit={(input) => edit.mutate(input)}
      onClose={onClose}
    >
      <NicFields />
    </FormDialog>
  );
};
