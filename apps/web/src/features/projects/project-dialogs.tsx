// The dialog that creates and edits a project.

import { type Project, projectKind } from '@quorate/core/api/projects';
import { ALLOW_ALL } from '@quorate/core/projects/project';
import { toBytes, toSize } from '@quorate/core/resources/size';
import { GIB } from '@quorate/core/units';
import { useQuery } from '@tanstack/react-query';
import { FolderKanban } from 'lucide-react';
import { useFormContext } from 'react-hook-form';
import { FormCheckboxList, FormText, FormTextArea } from '../../components/form/fields';
import { FormDialog } from '../../components/form/form-dialog';
import { toList, toNumber } from '../../components/form/form-rules';
import { NameField } from '../../components/form/name-field';
import { useApiForm } from '../../components/form/use-api-form';
import { useApi, useTRPC } from '../../lib/api-context';
import { useComputeMutation, usePools } from '../../lib/compute-queries';
import { useProjects } from '../../lib/project-context';
import { getFullName, toEditInput } from '../../lib/resources';

const QUOTA_FIELDS = [
  ['vms', 'VMs'],
  ['cpus', 'vCPUs'],
  ['memory', 'Memory (GiB)'],
  ['disk', 'Disk (GiB)'],
] as const;
/** The API's message asks for a unit, but the fields are in GiB. */
const SIZE_MESSAGE = 'Enter a number, or leave the field empty.';

const formatGib = (size: string | null): string => (size === null ? '' : String(toBytes(size) / GIB));
const parseGib = (text: string): string | null => (text.trim() === '' ? null : toSize(Math.round(Number(text) * GIB)));
const parseCount = (text: string): number | null => (text.trim() === '' ? null : Number(text));

/** The form values have the same paths as the request, so that each validation error appears under its field. */
const toDraft = ({ metadata, spec = projectKind.spec.parse({}) }: Partial<Project>) => ({
  name: metadata?.name ?? '',
  description: metadata?.description ?? '',
  spec: {
    ...spec,
    quota: {
      vms: String(spec.quota.vms ?? ''),
      cpus: String(spec.quota.cpus ?? ''),
      memory: formatGib(spec.quota.memory),
      disk: formatGib(spec.quota.disk),
    },
    backupRetentionDays: String(spec.backupRetentionDays),
  },
});
type Draft = ReturnType<typeof toDraft>;

const toInput = ({ name, description, spec }: Draft) => ({
  metadata: { name, description },
  spec: {
    ...spec,
    quota: {
      vms: parseCount(spec.quota.vms),
      cpus: parseCount(spec.quota.cpus),
      memory: parseGib(spec.quota.memory),
      disk: parseGib(spec.quota.disk),
    },
    vlans: toList(spec.vlans).join(','),
    publishedPorts: toList(spec.publishedPorts).join(','),
    backupRetentionDays: toNumber(spec.backupRetentionDays),
  },
});

type ProjectDialogProps = { readonly project: Project | null; readonly onClose: () => void };

/** Creates a project if `project` is null, and otherwise edits it. */
export const ProjectDialog = ({ project, onClose }: ProjectDialogProps) => {
  const api = useApi();
  const pools = usePools().data?.items ?? [];
  const networks = useQuery(useTRPC().networks.list.queryOptions()).data?.items ?? [];
  const { form, control, toEdit } = useApiForm({
    schema: projectKind.createSchema,
    defaultValues: toDraft(project ?? {}),
    toInput,
    messages: { 'spec.quota.memory': SIZE_MESSAGE, 'spec.quota.disk': SIZE_MESSAGE },
  });
  const latest = useProjects().data?.items;
  const save = useComputeMutation({
    run: (input: ReturnType<typeof toInput>, idempotency) =>
      project
        ? api.projects.update.mutate(toEditInput({ opened: project, latest }, toEdit(input)), idempotency)
        : api.projects.create.mutate(input, idempotency),
    onSuccess: onClose,
  });
  return (
    <FormDialog
      form={form}
      title={project ? `Edit project ${project.metadata.name}` : 'Create project'}
      verb={project ? 'Save' : 'Create'}
      icon={FolderKanban}
      rule="admin"
      mutation={save}
      errorTitle="Failed to save the project"
      onSubmit={(input) => save.mutate(input)}
      onClose={onClose}
    >
      {project === null && (
        <NameField
          control={control}
          name="name"
          hint="Use up to 20 lowercase letters, digits and hyphens. The name cannot be changed later."
        />
      )}
      <FormTextArea control={control} name="description" label="Description" rows={2} />
      <fieldset className="grid grid-cols-2 items-start gap-3 sm:grid-cols-4">
        <legend className="mb-1 text-xs text-soft">Quotas. A lower quota does not stop existing VMs.</legend>
        {QUOTA_FIELDS.map(([key, label]) => (
          <FormText
            key={key}
            control={control}
            name={`spec.quota.${key}`}
            label={label}
            placeholder="No limit"
            inputMode="decimal"
          />
        ))}
      </fieldset>
      <div className="grid items-start gap-3 sm:grid-cols-2">
        <AllowedField name="spec.pools" noun="storage pools" choices={pools.map(getFullName)} />
        <AllowedField
          name="spec.bridges"
          noun="bridge networks"
          choices={networks.filter(({ spec }) => spec.type === 'bridge').map(getFullName)}
        />
        <FormText
          control={control}
          name="spec.publishedPorts"
          label="Published ports"
          placeholder="None"
          hint="Host ports for port forwarding and load balancers, such as 443, 22000-22099."
          mono
        />
        <FormText
          control={control}
          name="spec.vlans"
          label="VLAN tags"
          placeholder="None"
          hint="Tags that a NIC may set, such as 10, 100-199."
          mono
        />
      </div>
      <FormText
        control={control}
        name="spec.backupRetentionDays"
        label="Minimum backup retention (days)"
        inputMode="numeric"
        required
        hint="Only an administrator can delete a VM backup during this time."
      />
    </FormDialog>
  );
};

type AllowedFieldProps = {
  readonly name: 'spec.pools' | 'spec.bridges';
  readonly noun: string;
  readonly choices: readonly string[];
};

const AllowedField = ({ name, noun, choices }: AllowedFieldProps) => {
  const { control, watch } = useFormContext<Draft>();
  const checked = watch(name);
  const names = checked.includes(ALLOW_ALL) ? [] : [...new Set([...choices, ...checked])];
  return (
    <fieldset className="flex flex-col gap-1.5">
      <legend className="mb-1 text-sm font-medium">Allowed {noun}</legend>
      <FormCheckboxList
        control={control}
        name={name}
        options={[{ value: ALLOW_ALL, label: `All ${noun}` }, ...names.map((value) => ({ value, label: value }))]}
      />
    </fieldset>
  );
};
