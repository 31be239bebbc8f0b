'use client';

import type { CloudInit } from '@quorate/core/api/cloud-init';
import type { Catalog } from '@quorate/core/api/image-catalogs';
import type { Image } from '@quorate/core/api/images';
import { type Vm, vmKind } from '@quorate/core/api/vms';
import { toQuotaLimits } from '@quorate/core/compute/project';
import { DEFAULT_PROJECT } from '@quorate/core/resources/metadata';
import { Plus } from 'lucide-react';
import { useFormContext } from 'react-hook-form';
import { LINK_CLASSES } from '../../components/compute-components';
import { AdvancedOptions } from '../../components/form/advanced-options';
import { FormCheckbox, FormSelect, FormText, FormTextArea } from '../../components/form/fields';
import { FormDialog, NameField } from '../../components/form/form-dialog';
import { useApiForm } from '../../components/form/use-api-form';
import { PageLink } from '../../components/page-link';
import { QUOTAS, QuotaUse, useToFullName } from '../../components/project-components';
import { useApi } from '../../lib/api-context';
import { useAllowedPools, useComputeMutation, useNodes, useSavedSshKeys } from '../../lib/compute-queries';
import { useProject, useProjects } from '../../lib/project-context';
import { findResource, withFullName } from '../../lib/resources';
import { CloudInitFileFields } from './cloud-init-dialog';
import { listImageChoices } from './image-choices';
import {
  createInitialDraft,
  DISK_MESSAGE,
  getImageDefaults,
  getOvercommitWarnings,
  gibToBytes,
  MEMORY_MESSAGE,
  MIB,
  supportsCloudInit,
  supportsUserData,
  toCreateVmInput,
  type VmDraft,
  validateNics,
} from './vm-draft';
import { HaField, NicFields, PlacementFields, SizeFields } from './vm-fields';
import { SettingFields } from './vm-setting-fields';

/** A VM that was just created. `signIn` holds the guest's credentials, which the API cannot return later. */
export type CreatedVm = {
  readonly name: string;
  readonly jobId: string;
  readonly hasIso: boolean;
  readonly signIn: Pick<CloudInit, 'user' | 'password'> | undefined;
};

type CreateProps = {
  readonly images: readonly Image[];
  readonly catalogs: readonly Catalog[];
  /** The suggested name avoids the names of these VMs. */
  readonly existingVms: readonly Vm[];
  readonly onCreated: (createdVm: CreatedVm) => void;
  readonly onClose: () => void;
};

/** The Create VM dialog. Every field has a default, so the form can be submitted unchanged. */
export const CreateVmDialog = ({ images, catalogs, existingVms, onCreated, onClose }: CreateProps) => {
  const api = useApi();
  const project = useProject() ?? DEFAULT_PROJECT;
  const qualify = useToFullName();
  const existingNames = existingVms.flatMap(({ metadata }) => (metadata.project === project ? [metadata.name] : []));
  const choices = listImageChoices(images, catalogs);
  const findImage = (name: string) => choices.find((candidate) => candidate.name === name);
  const {
    form,
    control,
    values: draft,
  } = useApiForm({
    schema: vmKind.createSchema,
    defaultValues: createInitialDraft(choices, existingNames, project),
    toInput: (values) => toCreateVmInput(values, findImage(values.image)),
    fields: {
      memory: 'memoryMib',
      diskSize: 'diskGib',
      'cloudInit.user': 'user',
      'cloudInit.password': 'password',
      'cloudInit.sshKeys': 'sshKeys',
      'cloudInit.userData': 'userData',
      'cloudInit.networkConfig': 'networkConfig',
    },
    messages: { memoryMib: MEMORY_MESSAGE, diskGib: DISK_MESSAGE },
  });
  const image = findImage(draft.image);
  const applyImageDefaults = (name: string, previousName: string): void => {
    const defaults = getImageDefaults(findImage(name));
    const previous = getImageDefaults(findImage(previousName));
    // A value that the user has changed is kept.
    for (const field of ['cpus', 'memoryMib', 'diskGib', 'user'] as const)
      if (draft[field] === previous[field]) form.setValue(field, defaults[field]);
  };
  const nodes = useNodes().data?.items ?? [];
  const pools = useAllowedPools();
  const pool = draft.pool === '' ? pools.find(({ spec }) => spec.shared) : findResource(pools, draft.pool);
  const create = useComputeMutation({
    run: (input: ReturnType<typeof toCreateVmInput>, idempotency) => api.vms.create.mutate(input, idempotency),
    onSuccess: ({ name, jobId }, { spec: { cloudInit, iso } }) =>
      onCreated({ name, jobId, hasIso: iso !== undefined, signIn: cloudInit }),
    gcTime: 0,
  });
  return (
    <FormDialog
      form={form}
      title={project === DEFAULT_PROJECT ? 'Create VM' : `Create VM in project ${project}`}
      verb={draft.start ? 'Create and start' : 'Create'}
      icon={Plus}
      incompleteReason={validateNics(draft.nics)}
      mutation={create}
      errorTitle="Failed to create the VM"
      onSubmit={(input) => create.mutate(withFullName(input, qualify))}
      onClose={onClose}
    >
      <NameField control={control} name="name" />
      <div className="flex flex-col gap-1">
        <FormSelect
          control={control}
          name="image"
          label="Image"
          options={[
            { value: '', label: 'None (empty disk)' },
            ...choices.map(({ name, label, group }) => ({ value: name, label, group })),
          ]}
          onValue={applyImageDefaults}
        />
        <p className="text-xs text-faint">
          {image?.needsDownload && 'This image is downloaded and verified on first use. '}You can also{' '}
          <PageLink href="/images?new=1" className={LINK_CLASSES}>
            add a custom image
          </PageLink>
          .
        </p>
      </div>
      <div className="grid grid-cols-2 items-start gap-3 sm:grid-cols-3">
        <SizeFields />
        <FormText
          control={control}
          name="diskGib"
          label="Disk (GiB)"
          type="number"
          min={0.001}
          step="any"
          placeholder="Image size"
        />
      </div>
      <p role="status" className="text-xs text-warning empty:hidden">
        {getOvercommitWarnings(draft, { nodes, pools }).join(' ')}
      </p>
      <QuotaPreview draft={draft} />
      {supportsCloudInit(image) && <SshKeysField />}
      <AdvancedOptions>
        {supportsCloudInit(image) && <UserFields />}
        {supportsUserData(image) && <CloudInitFileFields />}
        <PlacementFields
          defaultPoolLabel={
            draft.ha ? 'Automatic (shared pool with the most free space)' : "Default (the node's local pool)"
          }
        />
        <NicFields />
        <HaField pool={pool} />
        <FormCheckbox control={control} name="start">
          Start the VM after creating it
        </FormCheckbox>
        <SettingFields isNew />
      </AdvancedOptions>
    </FormDialog>
  );
};

/** Shows the project's quota use, and warns if the new VM would exceed a quota. Renders nothing without quotas. */
const QuotaPreview = ({ draft }: { readonly draft: VmDraft }) => {
  const projectName = useProject();
  const project = findResource(useProjects().data?.items, projectName);
  if (project === undefined) return null;
  const limits = toQuotaLimits(project.spec.quota);
  if (QUOTAS.every(({ key }) => limits[key] === null)) return null;
  const requested = {
    vms: 1,
    cpus: Number(draft.cpus),
    memoryBytes: Number(draft.memoryMib) * MIB,
    diskBytes: gibToBytes(draft.diskGib),
  };
  const exceeded = QUOTAS.filter(
    ({ key }) => project.status.used[key] + requested[key] > (limits[key] ?? Number.POSITIVE_INFINITY),
  );
  return (
    <div className="flex flex-col gap-2 rounded-md border border-line px-3 py-2 text-xs">
      <p className="font-medium">Current quota use</p>
      <QuotaUse project={project} />
      <p role="status" className="text-warning empty:hidden">
        {exceeded.length > 0 && `This VM would exceed the quota for: ${exceeded.map(({ label }) => label).join(', ')}.`}
      </p>
    </div>
  );
};

const SshKeysField = () => {
  const { control } = useFormContext<VmDraft>();
  const savedNames = (useSavedSshKeys().data?.keys ?? []).map(({ name }) => name);
  const hint =
    savedNames.length === 0
      ? 'Paste one public key per line, such as the content of ~/.ssh/id_ed25519.pub.'
      : `Paste one public key per line, or leave the field empty to use your saved keys: ${savedNames.join(', ')}.`;
  return <FormTextArea control={control} name="sshKeys" label="SSH keys" rows={2} hint={hint} />;
};

const UserFields = () => {
  const { control } = useFormContext<VmDraft>();
  return (
    <div className="grid grid-cols-2 gap-3">
      <FormText
        control={control}
        name="user"
        label="User"
        mono
        autoComplete="off"
        autoCapitalize="none"
        hint="Created by cloud-init. Use up to 32 lowercase letters, digits, _ and -."
      />
      <FormText
        control={control}
        name="password"
        label="Password"
        mono
        maxLength={128}
        autoComplete="off"
        autoCapitalize="none"
        spellCheck={false}
        hint="The password will be shown once more after the VM is created."
      />
    </div>
  );
};
