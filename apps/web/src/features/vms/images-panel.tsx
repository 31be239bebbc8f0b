'use client';

// The content of the Images page: the list of disk images and ISOs, and the dialogs that add and delete them.

import { canViewProject } from '@quorate/core/access/project-access';
import { roleAllows } from '@quorate/core/access/role-allows';
import { type CreateImageInput, type Image, type ImageTask, imageKind } from '@quorate/core/api/images';
import { isPublicImage } from '@quorate/core/catalog/public-images';
import { DEFAULT_PROJECT } from '@quorate/core/resources/metadata';
import { Disc, Plus, Trash2 } from 'lucide-react';
import { useEffect, useRef, useState } from 'react';
import { CellLine, MetadataMark } from '../../components/cell-parts';
import { ComputeFailure, JobNotice, RowButton } from '../../components/compute-components';
import { ConfirmDialog } from '../../components/confirm-dialog';
import { FormSegmented, FormText } from '../../components/form/fields';
import { FormDialog } from '../../components/form/form-dialog';
import { useApiForm } from '../../components/form/use-api-form';
import { useLabelsEditor } from '../../components/labels-editor';
import { ListState } from '../../components/list-state';
import { usePageContext } from '../../components/page-context';
import { CreateInProject, useToFullName } from '../../components/project-components';
import { RelativeTime } from '../../components/time-text';
import { UploadProgress, useUpload } from '../../components/upload';
import { useYamlView } from '../../components/yaml-view';
import { useApi } from '../../lib/api-context';
import { useComputeMutation, useImages } from '../../lib/compute-queries';
import { formatBytes, formatPlural } from '../../lib/format';
import { useIsMember, useProjects, useRoles } from '../../lib/project-context';
import { findResource } from '../../lib/resources';
import { useOpenDialog } from '../../lib/use-query-params';
import { ActionMenu } from '../../ui/action-menu';
import { Button } from '../../ui/button';
import { type Column, DataTable } from '../../ui/data-table';
import { FileField } from '../../ui/file-field';
import { Notice } from '../../ui/notice';
import { Panel } from '../../ui/panel';
import { StatusLabel } from '../../ui/status-label';
import type { Tone } from '../../ui/tone';
import { CopyImageDialog } from './copy-image-dialog';

const PHASES = {
  ready: ['ready', 'ok'],
  importing: ['importing', 'info'],
  deleting: ['deleting', 'info'],
  failed: ['failed', 'critical'],
} as const satisfies Record<Image['status']['phase'], readonly [string, Tone]>;
const SOURCES = [
  { value: 'file', label: 'Upload a file' },
  { value: 'url', label: 'Download from a URL' },
] as const;

const COLUMNS: readonly Column<Image>[] = [
  { header: 'Name', cell: (image) => <ImageName image={image} />, sortValue: ({ metadata }) => metadata.fullName },
  {
    header: 'State',
    cell: ({ status }) => {
      const [phaseLabel, tone] = PHASES[status.phase];
      return <StatusLabel tone={tone}>{phaseLabel}</StatusLabel>;
    },
    sortValue: ({ status }) => status.phase,
  },
  {
    header: 'Format',
    cell: ({ status: { format } }) => (
      <span className="whitespace-nowrap">{format === 'iso' ? 'ISO' : format && `Disk (${format})`}</span>
    ),
    sortValue: ({ status }) => status.format,
  },
  {
    header: 'Size',
    align: 'right',
    cell: ({ status: { sizeBytes } }) => sizeBytes !== null && formatBytes(sizeBytes),
    sortValue: ({ status }) => status.sizeBytes,
    isDescendingFirst: true,
  },
  {
    header: 'Virtual size',
    align: 'right',
    cell: ({ status }) => status.virtualBytes !== null && formatBytes(status.virtualBytes),
  },
  { header: 'Source', truncate: 'normal', cell: ({ spec }) => spec.url ?? (spec.vm && `VM ${spec.vm}`) },
  {
    header: 'Used by',
    truncate: 'normal',
    cell: ({ status }) => status.vms.join(', '),
    sortValue: ({ status }) => status.vms.length,
    isDescendingFirst: true,
  },
  {
    header: 'Added',
    cell: ({ metadata: { createdAt } }) => (
      <span className="whitespace-nowrap">{createdAt === null ? 'built-in' : <RelativeTime at={createdAt} />}</span>
    ),
    sortValue: ({ metadata }) => metadata.createdAt,
    isDescendingFirst: true,
  },
];

/** Lists the images from which VMs are created, with the progress of running imports and deletions. */
export const ImagesPanel = () => {
  const api = useApi();
  const disabledReason = usePageContext().disabledReasonFor('developer');
  const query = useImages();
  const [openDialog, setOpenDialog] = useOpenDialog<Image | 'add'>('add');
  // A rejected image disappears from the list, so keep its import job, which is the only source of the error.
  const [importTask, setImportTask] = useState<ImageTask | null>(null);
  const [copiedName, setCopiedName] = useState<string | null>(null);
  const [copyTask, setCopyTask] = useState<ImageTask | null>(null);
  const images = query.data?.items ?? [];
  const runningJobs = images.flatMap(({ metadata: { fullName: name }, status: { jobId, phase } }) =>
    jobId !== null && phase !== 'ready' && jobId !== importTask?.jobId ? [{ name, jobId, phase }] : [],
  );
  const togglePublic = useComputeMutation({
    run: ({ metadata, status }: Image, idempotency) =>
      api.images.update.mutate({ name: metadata.fullName, spec: { isPublic: !status.isPublic } }, idempotency),
  });
  const onClose = (): void => setOpenDialog(null);
  const addButton = (
    <Button
      size="small"
      variant="primary"
      icon={Plus}
      disabledReason={disabledReason}
      onClick={() => setOpenDialog('add')}
    >
      Add image
    </Button>
  );
  return (
    <>
      {importTask && (
        <JobNotice key={importTask.jobId} jobId={importTask.jobId} title={`Importing ${importTask.name}`} />
      )}
      {runningJobs.map(({ name, jobId, phase }) => (
        <JobNotice key={jobId} jobId={jobId} title={`${phase === 'deleting' ? 'Deleting' : 'Importing'} ${name}`} />
      ))}
      {copyTask && <CopyNotice key={copyTask.jobId} {...copyTask} />}
      <ComputeFailure failure={togglePublic.failure} errorTitle="Failed to change the image" />
      <Panel title="All images" actions={addButton} flush>
        <ListState query={query} subject="The images" isEmpty={images.length === 0}>
          <DataTable
            label="Images"
            rows={images}
            getRowId={({ metadata }) => metadata.fullName}
            columns={COLUMNS}
            actions={(image) => (
              <ImageActions
                image={image}
                onTogglePublic={() => togglePublic.mutate(image)}
                onCopy={() => setCopiedName(image.metadata.fullName)}
                onDelete={() => setOpenDialog(image)}
              />
            )}
            columnChoiceId="images"
          />
        </ListState>
      </Panel>
      {copiedName && <CopyImageDialog name={copiedName} onStarted={setCopyTask} onClose={() => setCopiedName(null)} />}
      {openDialog === 'add' ? (
        <CreateInProject onClose={onClose}>
          <AddImageDialog onStarted={setImportTask} onClose={onClose} />
        </CreateInProject>
      ) : (
        openDialog && <DeleteImageDialog name={openDialog.metadata.fullName} onClose={onClose} />
      )}
    </>
  );
};

const CopyNotice = ({ name, jobId }: ImageTask) => (
  <JobNotice
    jobId={jobId}
    title={`Copying ${name}`}
    renderSuccess={() => <Notice tone="ok" role="status" title={`Copied ${name}`} />}
  />
);

const useHasProjects = (): boolean =>
  useProjects().data?.items.some(({ metadata }) => metadata.name !== DEFAULT_PROJECT) === true;

const ImageName = ({ image }: { readonly image: Image }) => {
  const hasProjects = useHasProjects();
  const name = image.metadata.fullName;
  const { isPublic } = image.status;
  return (
    <CellLine>
      {name}
      {hasProjects && isPublic && <span className="text-soft">(public)</span>}
      <MetadataMark metadata={image.metadata} />
    </CellLine>
  );
};

type ImageActionsProps = {
  readonly image: Image;
  readonly onTogglePublic: () => void;
  readonly onCopy: () => void;
  readonly onDelete: () => void;
};

const ImageActions = ({ image, onTogglePublic, onCopy, onDelete }: ImageActionsProps) => {
  const { disabledReasonFor } = usePageContext();
  const { fullName: name, project, isBuiltIn } = image.metadata;
  const { isPublic, vms } = image.status;
  const hasProjects = useHasProjects();
  const isMember = useIsMember();
  const yaml = useYamlView('Image');
  const disabledReason = disabledReasonFor(isPublic ? 'operator' : 'developer', project);
  const labels = useLabelsEditor('images', () => disabledReason);
  // Built-in images and catalog images are always public, and have no manifest.
  const isCustom = !isPublicImage({ name, isPublic: false });
  const shareAction = {
    label: isPublic ? 'Make private' : 'Make public',
    disabledReason: disabledReasonFor('operator'),
    onSelect: onTogglePublic,
  };
  const canShare = hasProjects && !isMember && project === DEFAULT_PROJECT;
  const isVisible = canViewProject(useRoles(), project);
  const copyAction = {
    label: 'Copy to a host…',
    disabledReason:
      disabledReasonFor('operator') ?? (image.status.phase === 'ready' ? null : 'The image is not ready.'),
    onSelect: onCopy,
  };
  const actions = [
    ...(isVisible && !isBuiltIn ? [labels.getAction(image.metadata)] : []),
    // Members cannot list the nodes.
    ...(isMember || isBuiltIn ? [] : [copyAction]),
    ...(isVisible && isCustom ? [yaml.getAction(name), ...(canShare ? [shareAction] : [])] : []),
  ];
  const blockedReason = isBuiltIn
    ? 'Built-in images cannot be deleted.'
    : vms.length > 0
      ? `The image is used by ${formatPlural(vms.length, 'VM')}.`
      : null;
  return (
    <>
      <RowButton
        verb="Delete…"
        name={name}
        disabledReason={disabledReason ?? blockedReason}
        isDanger
        onClick={onDelete}
      />
      {actions.length > 0 ? <ActionMenu name={name} actions={actions} /> : <span className="w-7" />}
      {yaml.dialog}
      {labels.dialog}
    </>
  );
};

/** Suggests an image name from a file name or URL, by removing the path, the extension and any invalid characters. */
const suggestImageName = (text: string): string =>
  (text.split(/[?#]/)[0]?.split('/').at(-1) ?? '')
    .toLowerCase()
    .replace(/(\.(qcow2|img|raw|iso|vmdk|vhdx?|vdi))?(\.(gz|xz|zst))?$/, '')
    .replaceAll(/[^a-z0-9._-]+/g, '-')
    .replace(/^[^a-z0-9]+/, '')
    .slice(0, 64);

/** Chooses the algorithm by the length of the checksum. */
const toChecksumField = (text: string) => {
  const checksum = text.trim().toLowerCase();
  return checksum.length === 128 ? { sha512: checksum } : { sha256: checksum };
};

const AddImageDialog = ({
  onStarted,
  onClose,
}: {
  readonly onStarted: (task: ImageTask) => void;
  readonly onClose: () => void;
}) => {
  const api = useApi();
  const qualify = useToFullName('image');
  const canUseUrl = roleAllows(useRoles().role, 'operator');
  const existingImages = useImages().data?.items.filter(({ status }) => status.phase !== 'failed') ?? [];
  const [file, setFile] = useState<File | null>(null);
  const { form, control, values } = useApiForm({
    schema: imageKind.createSchema,
    defaultValues: { source: 'file' as 'file' | 'url', url: '', checksum: '', name: '' },
    // An uploaded file that is named after the image is deleted together with the image.
    toInput: ({ source, name, url, checksum }) => ({
      metadata: { name: qualify(name) },
      spec: source === 'file' ? { file: `${qualify(name)}.image` } : { url: url.trim(), ...toChecksumField(checksum) },
    }),
    fields: { file: 'name', sha256: 'checksum', sha512: 'checksum' },
    messages: {
      checksum: 'Enter a SHA-256 or SHA-512 checksum (64 or 128 hexadecimal digits).',
      url: 'Enter a URL that starts with https:// or http://.',
    },
  });
  const { source, name } = values;
  // The name follows the file or the URL until the user edits the name.
  const isNameEdited = useRef(false);
  const suggestedName = suggestImageName(source === 'url' ? values.url : (file?.name ?? ''));
  const { setValue } = form;
  useEffect(() => {
    if (!isNameEdited.current) setValue('name', suggestedName);
  }, [setValue, suggestedName]);
  const upload = useUpload(file, () => undefined);
  const add = useComputeMutation({
    run: async (input: CreateImageInput, idempotency) => {
      if (input.spec.file !== undefined) await upload.mutation.mutateAsync(input.spec.file);
      return api.images.create.mutate(input, idempotency);
    },
    onSuccess: onStarted,
  });
  const submitBlockedReason =
    source === 'file' && file === null
      ? 'Choose a file first.'
      : findResource(existingImages, qualify(name))
        ? `An image named ${name} already exists.`
        : null;
  return (
    <FormDialog
      form={form}
      title="Add image"
      description="An ISO, or a disk image: qcow2, raw, VMDK, VHD, VHDX or VDI. It may be compressed."
      verb="Add"
      icon={Disc}
      disabledReason={submitBlockedReason}
      mutation={add}
      errorTitle="Failed to add the image"
      onSubmit={(input) => add.mutate(input, { onSuccess: onClose })}
      onClose={onClose}
    >
      <fieldset disabled={add.isPending} className="flex min-w-0 flex-col gap-3">
        <div hidden={!canUseUrl}>
          <FormSegmented control={control} name="source" label="Source" segments={SOURCES} />
        </div>
        <div hidden={source !== 'file'}>
          <FileField
            label="File"
            accept=""
            hint={file ? formatBytes(file.size) : 'To resume an interrupted upload, choose the same file again.'}
            onFile={setFile}
          />
        </div>
        {source === 'url' && (
          <>
            <FormText control={control} name="url" label="URL" type="url" mono required />
            <FormText
              control={control}
              name="checksum"
              label="Checksum"
              mono
              required
              hint="The SHA-256 or SHA-512 checksum that is published with the file."
            />
          </>
        )}
        <FormText
          control={control}
          name="name"
          label="Name"
          mono
          required
          autoComplete="off"
          onValue={() => {
            isNameEdited.current = true;
          }}
        />
      </fieldset>
      {upload.mutation.isPending && <UploadProgress {...upload.progress} />}
    </FormDialog>
  );
};

const DeleteImageDialog = ({ name, onClose }: { readonly name: string; readonly onClose: () => void }) => {
  return (
    <ConfirmDialog
      title={`Delete image ${name}?`}
      name={name}
      verb="Delete image"
      icon={Trash2}
      rule="developer"
      request={(api) => api.images.delete.mutate}
      input={{ name, confirm: name }}
      refresh="compute"
      errorTitle="Failed to delete the image"
      onClose={onClose}
    >
      <p>The image and its copies in all storage pools will be permanently deleted.</p>
    </ConfirmDialog>
  );
};
