// The list of unmanaged VMs on the Hosts page, with the dialogs that adopt and discard such a VM.

import {
  type AdoptVmInput,
  AdoptVmInputSchema,
  UNMANAGED_REASON_TEXTS,
  type UnmanagedVm,
} from '@quorate/core/api/unmanaged-vms';
import { getLocalName } from '@quorate/core/resources/names';
import { useQuery } from '@tanstack/react-query';
import { FolderInput, Trash2 } from 'lucide-react';
import { useState } from 'react';
import type { Control } from 'react-hook-form';
import { ConfirmDialog } from '../../components/confirm-dialog';
import { FormSelect, FormTextArea } from '../../components/form/fields';
import { FormDialog } from '../../components/form/form-dialog';
import { toLabels, validateLabelText } from '../../components/form/label-draft';
import { NameField } from '../../components/form/name-field';
import { useApiForm } from '../../components/form/use-api-form';
import { HostLink } from '../../components/host-link';
import { ListState } from '../../components/list-state';
import { usePageContext } from '../../components/page-context';
import { useApi, useTRPC } from '../../lib/api-context';
import { useComputeMutation, useNetworks } from '../../lib/compute-queries';
import { formatList } from '../../lib/format';
import { ProjectScope, useProjects } from '../../lib/project-context';
import { LIVE } from '../../lib/query-options';
import { ActionMenu } from '../../ui/action-menu';
import { DataTable } from '../../ui/data-table';
import { Empty } from '../../ui/empty';
import { Panel } from '../../ui/panel';

type DialogProps = { readonly vm: UnmanagedVm; readonly onClose: () => void };
/** `networks` has one entry for each NIC, which is empty for the default choice. */
type AdoptValues = { toProject: string; newName: string; labels: string; networks: string[] };

/** Lists the VMs that the cluster has not adopted. Only administrators may read the list. */
export const UnmanagedVmsPanel = () => {
  const disabledReason = usePageContext().disabledReasonFor('admin');
  const query = useQuery(useTRPC().vms.listUnmanaged.queryOptions(undefined, LIVE));
  const [dialog, setDialog] = useState<{ readonly action: 'adopt' | 'discard'; readonly vm: UnmanagedVm } | null>(null);
  const vms = query.data?.items ?? [];
  const onClose = (): void => setDialog(null);
  return (
    <Panel title="Unmanaged VMs" flush>
      <ListState
        query={query}
        subject="The unmanaged VMs"
        isEmpty={vms.length === 0}
        empty={<Empty icon={FolderInput} title="No unmanaged VMs" />}
      >
        <DataTable
          label="Unmanaged VMs"
          rows={vms}
          getRowId={(vm) => `${vm.node}/${vm.id}`}
          columns={[
            {
              header: 'Name',
              cell: (vm) => (
                <>
                  <span className="font-semibold">{vm.name}</span>
                  <span className="block text-xs text-soft">{vm.id}</span>
                </>
              ),
              sortValue: (vm) => vm.name,
            },
            { header: 'Host', cell: (vm) => <HostLink name={vm.node} />, sortValue: (vm) => vm.node },
            { header: 'State', cell: (vm) => vm.state, sortValue: (vm) => vm.state },
            {
              header: 'Reason',
              cell: (vm) => UNMANAGED_REASON_TEXTS[vm.reason],
              sortValue: (vm) => UNMANAGED_REASON_TEXTS[vm.reason],
            },
          ]}
          actions={(vm) => (
            <ActionMenu
              name={vm.name}
              actions={[
                { label: 'Adopt…', disabledReason, onSelect: () => setDialog({ action: 'adopt', vm }) },
                {
                  label: 'Discard…',
                  disabledReason,
                  isDanger: true,
                  onSelect: () => setDialog({ action: 'discard', vm }),
                },
              ]}
            />
          )}
        />
      </ListState>
      {dialog?.action === 'adopt' && <AdoptDialog vm={dialog.vm} onClose={onClose} />}
      {dialog?.action === 'discard' && <DiscardDialog vm={dialog.vm} onClose={onClose} />}
    </Panel>
  );
};

const toAdoptInput = ({ node, id, nics }: UnmanagedVm, { labels, networks, ...values }: AdoptValues): AdoptVmInput => ({
  node,
  id,
  ...values,
  ...(labels.trim() !== '' && { labels: toLabels(labels) }),
  nics: nics.flatMap(({ slot }, index) => (networks[index] ? [{ slot, network: networks[index] }] : [])),
});

const AdoptDialog = ({ vm, onClose }: DialogProps) => {
  const api = useApi();
  const noNetworks = () => vm.nics.map(() => '');
  const { form, control, values } = useApiForm({
    schema: AdoptVmInputSchema,
    defaultValues: { toProject: '', newName: getLocalName(vm.name), labels: '', networks: noNetworks() },
    toInput: (entered) => toAdoptInput(vm, entered),
    check: ({ labels }) => ({ labels: validateLabelText(labels) }),
    messages: { toProject: 'Choose a project.' },
  });
  const projects = (useProjects().data?.items ?? []).map(({ metadata: { name } }) => ({ value: name, label: name }));
  const adopt = useComputeMutation({
    run: (input: AdoptVmInput, idempotency) => api.vms.adoptUnmanaged.mutate(input, idempotency),
    onSuccess: onClose,
  });
  return (
    <FormDialog
      form={form}
      title={`Adopt ${vm.name}`}
      description="The VM is not restarted. It is connected to the project's networks, and the project's members get access to it."
      verb="Adopt"
      icon={FolderInput}
      rule="admin"
      mutation={adopt}
      errorTitle="Failed to adopt the VM"
      onSubmit={(input) => adopt.mutate(input)}
      onClose={onClose}
    >
      <FormSelect
        control={control}
        name="toProject"
        label="Target project"
        options={[{ value: '', label: 'Choose a project' }, ...projects]}
        onValue={() => form.setValue('networks', noNetworks())}
      />
      <NameField control={control} name="newName" label="Name in the target project" />
      <FormTextArea
        control={control}
        name="labels"
        label="Labels"
        hint="One key=value pair per line. Labels select the VM's security groups and backup policies."
      />
      {values.toProject !== '' && (
        <ProjectScope value={values.toProject}>
          <NetworkFields vm={vm} control={control} />
        </ProjectScope>
      )}
    </FormDialog>
  );
};

type NetworkFieldsProps = { readonly vm: UnmanagedVm; readonly control: Control<AdoptValues, unknown, AdoptVmInput> };

const NetworkFields = ({ vm, control }: NetworkFieldsProps) => {
  const networks = (useNetworks().data?.items ?? []).map(({ metadata: { name } }) => ({ value: name, label: name }));
  return vm.nics.map(({ slot, network }, index) => (
    <FormSelect
      key={slot}
      control={control}
      name={`networks.${index}`}
      label={`Network of NIC ${slot} (now ${network})`}
      options={[{ value: '', label: 'The network with the same name' }, ...networks]}
    />
  ));
};

const DiscardDialog = ({ vm: { node, id, name, volumes }, onClose }: DialogProps) => {
  return (
    <ConfirmDialog
      title={`Discard ${name}?`}
      name={name}
      verb="Discard VM"
      icon={Trash2}
      rule="admin"
      request={(api) => api.vms.discardUnmanaged.mutate}
      input={{ node, id, confirm: id }}
      refresh="compute"
      errorTitle="Failed to discard the VM"
      onClose={onClose}
    >
      <p>The VM is powered off and removed from {node}. Its unsaved data is lost.</p>
      {volumes.length > 0 && <p className="wrap-anywhere">These volumes are kept: {formatList(volumes)}.</p>}
    </ConfirmDialog>
  );
};
