'use client';

import { type UpdateVmInput, UpdateVmInputSchema, type Vm } from '@quorate/core/api/vms';
import { Pencil, Save } from 'lucide-react';
import { useState } from 'react';
import { formatForward, LINK_CLASSES } from '../../components/compute-components';
import { FormDialog } from '../../components/form/form-dialog';
import { useApiForm } from '../../components/form/use-api-form';
import { connectionCheckPath, loadBalancerPath, SecurityGroupLink } from '../../components/network-display';
import { usePageContext } from '../../components/page-context';
import { PageLink } from '../../components/page-link';
import { useApi } from '../../lib/api-context';
import { useComputeMutation, useLoadBalancers, useSecurityGroups } from '../../lib/compute-queries';
import { capitalizeSentence } from '../../lib/format';
import { toUpdateInput } from '../../lib/resources';
import { Button } from '../../ui/button';
import { Fact } from '../../ui/fact';
import { Panel } from '../../ui/panel';
import { WarningText } from '../../ui/warning-text';
import { getBlockedReason } from './describe-vm';
import { toNicDrafts, toNicRequests, validateNics } from './vm-draft';
import { NicFields } from './vm-fields';

/** Shows a VM's DNS names, security groups, load balancers and port forwards on its Summary tab. */
export const VmNetworkPanel = ({ vm }: { readonly vm: Vm }) => {
  const disabledReason = usePageContext().disabledReasonFor('developer') ?? getBlockedReason(vm, 'edit');
  // The dialog edits the VM as it was when the dialog opened.
  const [editedVm, setEditedVm] = useState<Vm | null>(null);
  const dnsNames = [...new Set(vm.status.nics.flatMap(({ dnsName }) => dnsName ?? []))];
  const forwards = vm.status.nics.flatMap((nic) => nic.forwards.map(formatForward));
  const actions = (
    <>
      <PageLink href={connectionCheckPath({ to: vm.metadata.fullName })} className={`text-xs ${LINK_CLASSES}`}>
        Check a connection
      </PageLink>
      <Button size="small" icon={Pencil} disabledReason={disabledReason} onClick={() => setEditedVm(vm)}>
        Edit NICs…
      </Button>
    </>
  );
  return (
    <Panel title="Networking" actions={actions}>
      <dl className="grid gap-4 wrap-anywhere sm:grid-cols-2 xl:grid-cols-4">
        <Fact name="DNS names">{dnsNames.join(', ') || 'None'}</Fact>
        <Fact name="Security groups">
          <SecurityGroups vmName={vm.metadata.fullName} />
        </Fact>
        <Fact name="Load balancers">
          <LoadBalancers vmName={vm.metadata.fullName} />
        </Fact>
        <Fact name="Forwarded ports (node:VM)">{forwards.join(', ') || 'None'}</Fact>
      </dl>
      {editedVm && <NicsDialog vm={editedVm} onClose={() => setEditedVm(null)} />}
    </Panel>
  );
};

const SecurityGroups = ({ vmName }: { readonly vmName: string }) => {
  const query = useSecurityGroups();
  if (query.data === undefined) return query.isError ? 'Unavailable' : 'Loading…';
  const matches = query.data.items.flatMap(({ metadata, status }) =>
    status.vms.filter(({ name }) => name === vmName).map(({ warning }) => ({ name: metadata.fullName, warning })),
  );
  if (matches.length === 0) return 'None. The VM accepts all traffic from its networks.';
  const warnings = new Set(matches.flatMap(({ warning }) => warning ?? []));
  return (
    <span className="flex flex-wrap gap-x-2 gap-y-1">
      {matches.map(({ name }) => (
        <SecurityGroupLink key={name} name={name} />
      ))}
      {[...warnings].map((warning) => (
        <WarningText key={warning}>{capitalizeSentence(warning)}</WarningText>
      ))}
    </span>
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
      incompleteReason={form.formState.isDirty ? validateNics(values.nics) : 'There are no changes to save.'}
      mutation={edit}
      errorTitle="Failed to update the VM"
      onSubmit={(input) => edit.mutate(input)}
      onClose={onClose}
    >
      <NicFields />
    </FormDialog>
  );
};
