// The page that creates a VM. Every field has a default, so the form can be submitted unchanged.

import { canManageProject } from '@quorate/core/access/project-access';
import type { CloudInit } from '@quorate/core/api/cloud-init';
import { type CreateVmInput, vmKind } from '@quorate/core/api/vms';
import { acceptsNewVms } from '@quorate/core/nodes/node';
import { DEFAULT_PROJECT } from '@quorate/core/resources/metadata';
import { MAX_DISKS } from '@quorate/core/vms/vm';
import { useQuery, useQueryClient } from '@tanstack/react-query';
import { Plus } from 'lucide-react';
import { type ReactNode, useState } from 'react';
import { useFormContext } from 'react-hook-form';
import { ComputeFailure } from '../../components/compute-components';
import { ReadFailure } from '../../components/failure-notice';
import { FormCheckbox } from '../../components/form/fields';
import { Form } from '../../components/form/form';
import { validateLabelText } from '../../components/form/label-draft';
import { NameField } from '../../components/form/name-field';
import { useApiForm } from '../../components/form/use-api-form';
import { NoUsableNodeNotice } from '../../components/no-usable-node-notice';
import { usePageContext } from '../../components/page-context';
import { useToFullName } from '../../components/project-components';
import { useApi, useTRPC } from '../../lib/api-context';
import type { ApiFailure } from '../../lib/api-failure';
import { useComputeMutation, useImageCatalogs, useImages, useNodes, vmKey } from '../../lib/compute-queries';
import { useLeaveGuard } from '../../lib/leave-guard';
import { navigate } from '../../lib/navigate';
import { pageLink } from '../../lib/page-link';
import { ProjectScope, useProject, useProjectOptions, useProjects, useRoles } from '../../lib/project-context';
import { getFullName, withFullName } from '../../lib/resources';
import { Button } from '../../ui/button';
import { SelectField } from '../../ui/select-field';
import { Skeleton } from '../../ui/skeleton';
import { BackupPolicyDialog } from './backups/backup-policy-dialogs';
import { CloudInitFileFields } from './cloud-init-dialog';
import { ProtectionSection } from './create-vm-protection';
import {
  AccessSection,
  DevicesSection,
  DisksSection,
  LabelsSection,
  LocationSection,
  PlacementRulesSection,
  Section,
} from './create-vm-sections';
import { CreateVmSummary } from './create-vm-summary';
import { ImageSection, SizeSection } from './create-vm-tiles';
import { type LabeledChoice, listImageChoices } from './image-choices';
import {
  createInitialDraft,
  DISK_MESSAGE,
  MEMORY_MESSAGE,
  supportsCloudInit,
  supportsUserData,
  toCreateVmInput,
  toStorageRequest,
  type VmDraft,
  validateNics,
} from './vm-draft';
import { NetworkField, NicFields, NO_HOST_REASON } from './vm-fields';
import { useStoragePlan } from './vm-plan';
import { SettingFields } from './vm-setting-fields';

/** A VM that was just created. `signIn` holds the guest's credentials, which the API cannot return later. */
export type CreatedVm = {
  readonly name: string;
  readonly jobId: string;
  readonly signIn: Pick<CloudInit, 'user' | 'password'> | undefined;
};

type CreateVmProps = { readonly onCreated: (createdVm: CreatedVm) => void };
type ProjectProps = CreateVmProps & { readonly project: string; readonly projectField: ReactNode };
type FormProps = ProjectProps & {
  readonly choices: readonly LabeledChoice[];
  /** The suggested name avoids these local names. */
  readonly existingNames: readonly string[];
};

/** The request lists the system disk first, and the form lists only the other disks. */
const DISK_FIELDS = Array.from({ length: MAX_DISKS - 1 }, (_, index) => `disks.${index}.sizeGib` as const);
const FIELDS = {
  memory: 'memoryMib',
  diskSize: 'diskGib',
  'cloudInit.user': 'user',
  'cloudInit.password': 'password',
  'cloudInit.sshKeys': 'sshKeys',
  'cloudInit.userData': 'userData',
  'cloudInit.userDataBase64': 'userDataBase64',
  'cloudInit.networkConfig': 'networkConfig',
  ...Object.fromEntries(DISK_FIELDS.map((field, index) => [`disks.${index + 1}`, field])),
} as const;
const MESSAGES = {
  memoryMib: MEMORY_MESSAGE,
  diskGib: DISK_MESSAGE,
  ...Object.fromEntries(DISK_FIELDS.map((field) => [field, DISK_MESSAGE])),
};

/** Creates the VM in the selected project. While all projects are shown, the form has a field for the project. */
export const CreateVmPage = ({ onCreated }: CreateVmProps) => {
  const selected = useProject();
  const roles = useRoles();
  const projects = useProjects();
  const [choice, setChoice] = useState<string | null>(null);
  if (selected === null && projects.isLoading && !projects.isFetched) return <Skeleton className="h-96" />;
  const visible = (projects.data?.items ?? []).map(getFullName);
  const names = visible.filter((name) => canManageProject(roles, name));
  const fallback = names.find((name) => name === DEFAULT_PROJECT) ?? names[0] ?? visible[0] ?? DEFAULT_PROJECT;
  const project = selected ?? choice ?? fallback;
  const projectField = (visible.length > 1 || project !== DEFAULT_PROJECT) && (
    <SelectField
      label="Create in project"
      size="normal"
      options={[...new Set([...(selected === null ? names : []), project])].map((name) => ({
        value: name,
        label: name,
      }))}
      value={project}
      onValue={setChoice}
    />
  );
  return (
    <ProjectScope value={project}>
      <LoadedForm key={project} project={project} projectField={projectField} onCreated={onCreated} />
    </ProjectScope>
  );
};

/** Loads the images and the names that are in use, because the default values of the form depend on them. */
const LoadedForm = (props: ProjectProps) => {
  const images = useImages();
  const catalogs = useImageCatalogs();
  const vms = useQuery(
    useTRPC().vms.list.queryOptions({ search: 'vm-', limit: 200 }, { ...useProjectOptions(), staleTime: 0 }),
  );
  if (images.data === undefined && images.isError) return <ReadFailure error={images.error} subject="The images" />;
  // The form also opens if the catalogs or the VMs cannot be read.
  if (!images.data || !images.isFetchedAfterMount || !catalogs.isFetched || !vms.isFetchedAfterMount)
    return <Skeleton className="h-96" />;
  const existingNames = (vms.data?.items ?? []).flatMap(({ metadata }) =>
    metadata.project === props.project ? [metadata.name] : [],
  );
  return (
    <>
      {catalogs.data === undefined && <ReadFailure error={catalogs.error} subject="The image catalogs" />}
      <CreateVmForm
        {...props}
        choices={listImageChoices(images.data.items, catalogs.data?.catalogs ?? [])}
        existingNames={existingNames}
      />
    </>
  );
};

const useCreateVmForm = ({ choices, existingNames, project }: FormProps) => {
  const mayCreate = canManageProject(useRoles(), project);
  const findImage = (name: string) => choices.find((candidate) => candidate.name === name);
  const { form, values } = useApiForm({
    schema: vmKind.createSchema,
    defaultValues: createInitialDraft(choices, existingNames, project),
    toInput: (draft) => toCreateVmInput(draft, findImage(draft.image)),
    fields: FIELDS,
    messages: MESSAGES,
    check: ({ labels }) => ({ labels: validateLabelText(labels) }),
  });
  useLeaveGuard(form.formState.isDirty ? 'Discard the settings of the new VM?' : null);
  const image = findImage(values.image);
  const plan = useStoragePlan(mayCreate ? toStorageRequest(values, image) : null);
  return { form, draft: { ...values, ha: values.ha ?? plan.ha ?? null }, image, plan };
};

const useCreateVm = (onCreated: CreateVmProps['onCreated']) => {
  const api = useApi();
  const trpc = useTRPC();
  const queryClient = useQueryClient();
  return useComputeMutation({
    run: (input: CreateVmInput, idempotency) => api.vms.create.mutate(input, idempotency),
    onSuccess: ({ name, jobId }, { spec: { cloudInit } }) => {
      // Discard cached data about an earlier VM that had the same name.
      queryClient.removeQueries({ queryKey: vmKey(trpc, name) });
      onCreated({ name, jobId, signIn: cloudInit });
    },
    gcTime: 0,
  });
};

const CreateVmForm = (props: FormProps) => {
  const { choices, project, projectField } = props;
  const { form, draft, image, plan } = useCreateVmForm(props);
  const { haProblem } = plan;
  const create = useCreateVm(props.onCreated);
  const qualify = useToFullName();
  const nodes = useNodes().data?.items;
  const [isPolicyOpen, setIsPolicyOpen] = useState(false);
  const invalidReason = validateNics(draft.nics) ?? (draft.ha ? haProblem : null);
  const disabledReason =
    usePageContext().disabledReasonFor('developer', project) ??
    (nodes?.some(acceptsNewVms) === false ? NO_HOST_REASON : invalidReason);
  // The request states the HA that the form promises, so that the VM never loses it in silence.
  const promised = plan.isCurrent && plan.ha ? { ha: true } : {};
  const submit = (input: CreateVmInput) =>
    create.mutate(withFullName({ ...input, spec: { ...promised, ...input.spec } }, qualify));
  return (
    <>
      {nodes && <NoUsableNodeNotice nodes={nodes} />}
      <Form
        form={form}
        className="grid max-w-6xl items-start gap-4 min-[56rem]:grid-cols-[minmax(0,1fr)_19rem]"
        isBlocked={disabledReason !== null || create.isPending}
        onSubmit={submit}
      >
        <div className="min-w-0 rounded-xl border border-line bg-surface shadow-panel">
          <div className="grid items-start gap-3 px-4 py-3 sm:auto-cols-fr sm:grid-flow-col">
            {projectField}
            <NameField control={form.control} name="name" />
            <NetworkField index={0} />
          </div>
          <ImageSection choices={choices} />
          <SizeSection />
          <LocationSection draft={draft} defaultPool={plan.defaultPool} />
          {supportsCloudInit(image) && <AccessSection />}
          <ProtectionSection project={project} draft={draft} plan={plan} onCreatePolicy={() => setIsPolicyOpen(true)} />
          <AdvancedSections choices={choices} image={image} />
        </div>
        <SummaryPanel disabledReason={disabledReason} mutation={create}>
          <CreateVmSummary draft={draft} image={image} project={project} haProblem={haProblem} />
        </SummaryPanel>
      </Form>
      {/* The submit event of a dialog inside the form would also create the VM. */}
      {isPolicyOpen && <BackupPolicyDialog policy={null} onClose={() => setIsPolicyOpen(false)} />}
    </>
  );
};

type AdvancedProps = Pick<FormProps, 'choices'> & {
  readonly image: LabeledChoice | undefined;
};

/** `Form` expands these sections if one of their fields is invalid. */
const AdvancedSections = ({ choices, image }: AdvancedProps) => {
  const { control } = useFormContext<VmDraft>();
  return (
    <details className="border-t border-line">
      <summary className="rounded-b-xl px-4 py-2.5 font-medium text-accent select-none focus-visible:-outline-offset-2">
        Advanced options
      </summary>
      <LabelsSection />
      <DisksSection choices={choices} />
      <Section title="NICs">
        <NicFields omitsFirstNetwork />
        {supportsCloudInit(image) && (
          <FormCheckbox control={control} name="forwardSsh">
            Publish SSH on a free port of the host
          </FormCheckbox>
        )}
      </Section>
      <DevicesSection />
      <PlacementRulesSection />
      {supportsUserData(image) && (
        <Section title="Cloud-init">
          <CloudInitFileFields />
        </Section>
      )}
      <Section title="Settings">
        <SettingFields isNew />
      </Section>
    </details>
  );
};

type SummaryPanelProps = {
  readonly disabledReason: string | null;
  readonly mutation: { readonly isPending: boolean; readonly failure: ApiFailure | null };
  readonly children: ReactNode;
};

/** Stays in view next to the form. In a short window its content scrolls, so that the buttons remain visible. */
const SummaryPanel = ({ disabledReason, mutation, children }: SummaryPanelProps) => {
  const { control, watch } = useFormContext<VmDraft>();
  return (
    <section
      aria-label="Summary"
      className="flex min-w-0 flex-col rounded-xl border border-line bg-surface shadow-panel min-[56rem]:sticky min-[56rem]:top-14 min-[56rem]:max-h-[calc(100dvh-5.5rem)]"
    >
      <h2 className="flex min-h-10 items-center border-b border-line px-4 text-sm font-semibold">Summary</h2>
      <div className="relative flex flex-col gap-3 overflow-y-auto p-4">
        {children}
        {mutation.failure && (
          <div ref={scrollIntoView} className="wrap-anywhere">
            <ComputeFailure failure={mutation.failure} errorTitle="Failed to create the VM" />
          </div>
        )}
      </div>
      <div className="flex flex-col gap-3 border-t border-line p-4">
        <FormCheckbox control={control} name="start">
          Start the VM after creating it
        </FormCheckbox>
        <div className="flex justify-end gap-2">
          <Button onClick={() => navigate(pageLink('/vms'))}>Cancel</Button>
          <Button type="submit" variant="primary" icon={Plus} disabledReason={disabledReason} busy={mutation.isPending}>
            {watch('start') ? 'Create and start' : 'Create'}
          </Button>
        </div>
      </div>
    </section>
  );
};

const scrollIntoView = (element: HTMLElement | null): void => element?.scrollIntoView({ block: 'nearest' });
