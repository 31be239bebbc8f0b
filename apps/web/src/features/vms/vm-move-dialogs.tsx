// The dialogs that rename a VM and that move a VM to another project.

import {
  type MoveVmInput,
  PlanVmMoveInputSchema,
  RenameVmInputSchema,
  type VmMovePlan,
} from '@quorate/core/api/vm-move';
import type { Vm } from '@quorate/core/api/vms';
import { describeVmMove } from '@quorate/core/descriptions/vm-move';
import { keepPreviousData, skipToken, useQuery } from '@tanstack/react-query';
import { FolderInput, TextCursorInput } from 'lucide-react';
import type { Control } from 'react-hook-form';
import { CheckList } from '../../components/check-list';
import { ReadFailure } from '../../components/failure-notice';
import { FormSelect } from '../../components/form/fields';
import { FormDialog } from '../../components/form/form-dialog';
import { NameField } from '../../components/form/name-field';
import { useApiForm } from '../../components/form/use-api-form';
import { useApi, useTRPC } from '../../lib/api-context';
import { useComputeMutation, useNetworks } from '../../lib/compute-queries';
import { replaceQuery } from '../../lib/navigate';
import { ProjectScope, useProjects } from '../../lib/project-context';
import { LIVE } from '../../lib/query-options';
import { InitialFocus } from '../../ui/dialog';
import { Skeleton } from '../../ui/skeleton';

type Props = { readonly vm: Vm; readonly onClose: () => void };
/** `networks` has one entry for each NIC, which is empty for the default choice. */
type MoveValues = { toProject: string; newName: string; networks: string[] };

/** If the page of the VM is open, it continues under the new name, on the same tab. */
const followNewName = (oldName: string, newName: string): void => {
  const query = new URLSearchParams(location.search);
  if (query.get('name') !== oldName) return;
  query.set('name', newName);
  replaceQuery(query.toString());
};

/** Renames a running or stopped VM. */
export const RenameDialog = ({ vm: { metadata }, onClose }: Props) => {
  const api = useApi();
  const { form, control, values } = useApiForm({
    schema: RenameVmInputSchema,
    defaultValues: { newName: metadata.name },
    toInput: ({ newName }) => ({ name: metadata.fullName, newName }),
  });
  const rename = useComputeMutation({
    run: api.vms.rename.mutate,
    onSuccess: (change, { name }) => {
      onClose();
      followNewName(name, change.name);
    },
  });
  return (
    <FormDialog
      form={form}
      title={`Rename ${metadata.fullName}`}
      description="The VM is not restarted, and keeps its addresses and backups. Its DNS name changes, but the host name in the guest does not."
      verb="Rename"
      icon={TextCursorInput}
      disabledReason={values.newName === metadata.name ? 'Enter a new name.' : null}
      mutation={rename}
      errorTitle="Failed to rename the VM"
      onSubmit={(input) => rename.mutate(input)}
      onClose={onClose}
    >
      <NameField control={control} name="newName" label="New name" />
    </FormDialog>
  );
};

const toMoveInput = ({ metadata, status }: Vm, { toProject, newName, networks }: MoveValues): MoveVmInput => ({
  name: metadata.fullName,
  toProject,
  newName,
  nics: status.nics.flatMap(({ slot }, index) => (networks[index] ? [{ slot, network: networks[index] }] : [])),
});

/** Previews the move of a stopped VM to another project, and moves the VM as the preview has shown it. */
export const MoveDialog = ({ vm, onClose }: Props) => {
  const api = useApi();
  const noNetworks = () => vm.status.nics.map(() => '');
  const { form, control, values } = useApiForm({
    schema: PlanVmMoveInputSchema,
    defaultValues: { toProject: '', newName: vm.metadata.name, networks: noNetworks() },
    toInput: (entered) => toMoveInput(vm, entered),
    mode: 'onChange',
    messages: { toProject: 'Choose a project.' },
  });
  const projects = (useProjects().data?.items ?? []).map(({ metadata }) => metadata.name);
  // A locked VM may also keep its project.
  const options = projects.filter((name) => name !== vm.metadata.project).map((name) => ({ value: name, label: name }));
  const description = `The members of project ${vm.metadata.project} lose access to the VM. The VM keeps its ID, disks and host.`;
  const move = useComputeMutation({
    run: api.vms.move.mutate,
    onSuccess: (change, { name }) => {
      onClose();
      followNewName(name, change.name);
    },
  });
  const request = PlanVmMoveInputSchema.safeParse(toMoveInput(vm, values)).data;
  const preview = useQuery(
    useTRPC().vms.planMove.queryOptions(request ?? skipToken, {
      ...LIVE,
      placeholderData: keepPreviousData,
    }),
  );
  const plan = request && preview.data;
  const isCurrent = plan !== undefined && !preview.isPlaceholderData && !preview.isError;
  const blockedReason = plan?.blockers.length ? 'Resolve the problems that block the move.' : null;
  return (
    <FormDialog
      form={form}
      title={`Move ${vm.metadata.fullName} to another project`}
      description={description}
      verb="Move"
      icon={FolderInput}
      rule="admin"
      disabledReason={isCurrent ? blockedReason : 'Choose a project and a name, and review the preview.'}
      mutation={move}
      errorTitle="Failed to move the VM"
      onSubmit={(input) => move.mutate({ ...input, resourceVersion: plan?.resourceVersion })}
      onClose={onClose}
    >
      <InitialFocus>
        <FormSelect
          control={control}
          name="toProject"
          label="Target project"
          options={[{ value: '', label: 'Choose a project' }, ...options]}
          onValue={() => form.setValue('networks', noNetworks())}
        />
      </InitialFocus>
      <NameField control={control} name="newName" label="Name in the target project" />
      {values.toProject !== '' && (
        <ProjectScope value={values.toProject}>
          <NetworkFields vm={vm} control={control} />
        </ProjectScope>
      )}
      {request && preview.isPending && <Skeleton className="h-24" />}
      {preview.error && <ReadFailure error={preview.error} subject="The preview" hasStaleData={plan !== undefined} />}
      {plan && <MovePreview plan={plan} />}
    </FormDialog>
  );
};

type NetworkFieldsProps = { readonly vm: Vm; readonly control: Control<MoveValues, unknown, MoveVmInput> };

const NetworkFields = ({ vm, control }: NetworkFieldsProps) => {
  const networks = (useNetworks().data?.items ?? []).map(({ metadata: { name } }) => ({ value: name, label: name }));
  return vm.status.nics.map(({ slot, network }, index) => (
    <FormSelect
      key={slot}
      control={control}
      name={`networks.${index}`}
      label={`Network of NIC ${slot} (now ${network})`}
      options={[{ value: '', label: 'The network with the same name' }, ...networks]}
    />
  ));
};

const MovePreview = ({ plan }: { readonly plan: VmMovePlan }) => (
  <section aria-label="Preview" className="flex flex-col gap-3">
    {plan.blockers.length > 0 && <CheckList label="Blocking issues" checks={plan.blockers} />}
    {describeVmMove(plan).map(({ title, lines }) => (
      <div key={title}>
        <h3 className="font-medium">{title}</h3>
        <ul aria-label={title} className="list-disc pl-5 wrap-anywhere">
          {lines.map((line) => (
            <li key={line}>{line}</li>
          ))}
        </ul>
      </div>
    ))}
  </section>
);
