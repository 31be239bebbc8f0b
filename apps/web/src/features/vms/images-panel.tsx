'use client';

// The content of the Images page: the list of disk images and ISOs, and the dialogs that add and delete them.

import { canViewProject } from '@quorate/core/access/project-access';
import { roleAllows } from '@quorate/core/access/role-allows';
import { type CreateImageInput, type Image, type ImageTask, imageKind } from '@quorate/core/api/images';
import { isPublicImage } from '@quorate/core/catalog/public-images';
import { DEFAULT_PROJECT } from '@quorate/core/resources/metadata';
import { Disc, Plus, Trash2 } from 'lucide-react';
import { useEffect, useRef, useState } from 'react';
import { ColumnHeads, ComputeFailure, JobNotice, RowButton, VmLinks } from '../../components/compute-components';
import { ConfirmDialog } from '../../components/confirm-dialog';
import { FormSegmented, FormText } from '../../components/form/fields';
import { FormDialog } from '../../components/form/form-dialog';
import { useApiForm } from '../../components/form/use-api-form';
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
import { FileField } from '../../ui/file-field';
import { Panel } from '../../ui/panel';
import { StatusLabel } from '../../ui/status-label';
import { ActionsCell, Cell, RowHead, Table } from '../../ui/table';
import type { Tone } from '../../ui/tone';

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

/** Lists the images from which VMs are created, with the progress of running imports and deletions. */
export const ImagesPanel = () => {
  const disabledReason = usePageContext().disabledReasonFor('developer');
  const query = useImages();
  const [openDialog, setOpenDialog] = useOpenDialog<Image | 'add'>('add');
  // A rejected image disappears from the list, so keep its import job, which is the only source of the error.
  const [importTask, setImportTask] = useState<ImageTask | null>(null);
  const images = query.data?.items ?? [];
  const runningJobs = images.flatMap(({ metadata: { fullName: name }, status: { jobId, phase } }) =>
    jobId !== null && phase !== 'ready' && jobId !== importTask?.jobId ? [{ name, jobId, phase }] : [],
  );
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
      <Panel title="All images" actions={addButton} flush>
        <ListState query={query} subject="The images" isEmpty={images.length === 0}>
          <Table
            label="Images"
            head={<ColumnHeads names={['Name', 'State', 'Format', 'Size', 'Used by', 'Added']} actions />}
          >
            {images.map((image) => (
              <ImageRow key={image.metadata.fullName} image={image} onDelete={() => setOpenDialog(image)} />
            ))}
          </Table>
        </ListState>
      </Panel>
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

const ImageRow = ({ image, onDelete }: { readonly image: Image; readonly onDelete: () => void }) => {
  const api = useApi();
  const { disabledReasonFor } = usePageContext();
  const { fullName: name, project, createdAt, isBuiltIn } = image.metadata;
  const { isPublic, format, sizeBytes, virtualBytes, vms } = image.status;
  const hasProjects = useProjects().data?.items.some(({ metadata }) => metadata.name !== DEFAULT_PROJECT) === true;
  const isMember = useIsMember();
  const yaml = useYamlView('Image');
  const togglePublic = useComputeMutation({
    run: (_input: undefined, idempotency) =>
      api.images.update.mutate({ name, spec: { isPublic: !isPublic } }, idempotency),
  });
  // Built-in images and catalog images are always public, and have no manifest.
  const isCustom = !isPublicImage({ name, isPublic: false });
  const shareAction = {
    label: isPublic ? 'Make private' : 'Make public',
    disabledReason: disabledReasonFor('operator'),
    onSelect: () => togglePublic.mutate(undefined),
  };
  const canShare = hasProjects && !isMember && project === DEFAULT_PROJECT;
  const hasMenu = canViewProject(useRoles(), project) && isCustom;
  const [phaseLabel, tone] = PHASES[image.status.phase];
  const blockedReason = isBuiltIn
    ? 'Built-in images cannot be deleted.'
    : vms.length > 0
      ? `The image is used by ${formatPlural(vms.length, 'VM')}.`
      : null;
  return (
    <tr>
      <RowHead>
        <span className="font-medium whitespace-nowrap">{name}</span>
        {hasProjects && isPublic && <span className="block text-xs text-soft">Public (all projects)</span>}
        {image.spec.url && <span className="block max-w-80 truncate text-xs text-soft">{image.spec.url}</span>}
        {image.spec.vm && <span className="block text-xs text-soft">Saved from VM {image.spec.vm}</span>}
        <ComputeFailure failure={togglePublic.failure} errorTitle="Failed to change the image" />
      </RowHead>
      <Cell>
        <StatusLabel tone={tone}>{phaseLabel}</StatusLabel>
      </Cell>
      <Cell>
        <span className="whitespace-nowrap">{format === 'iso' ? 'ISO' : format && `Disk (${format})`}</span>
      </Cell>
      <Cell>
        <span className="whitespace-nowrap">{sizeBytes !== null && formatBytes(sizeBytes)}</span>
        {virtualBytes !== null && (
          <span className="block text-xs whitespace-nowrap text-soft">{formatBytes(virtualBytes)} virtual size</span>
        )}
      </Cell>
      <Cell>
        <VmLinks names={vms} />
      </Cell>
      <Cell>
        <span className="whitespace-nowrap">{createdAt === null ? 'built-in' : <RelativeTime at={createdAt} />}</span>
      </Cell>
      <ActionsCell>
        <RowButton
          verb="Delete…"
          name={name}
          disabledReason={disabledReasonFor(isPublic ? 'operator' : 'developer', project) ?? blockedReason}
          isDanger
          onClick={onDelete}
        />
        {hasMenu ? (
          <ActionMenu name={name} actions={[yaml.getAction(name), ...(canShare ? [shareAction] : [])]} />
        ) : (
          <span className="w-7" />
        )}
        {yaml.dialog}
      </ActionsCell>
    </tr>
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
      description="Use a disk image (qcow2, raw, VMDK, VHD, VHDX or VDI) to create VMs that are ready to run. Use an ISO to install an operating system through the VNC console. The file may be compressed with gzip, xz or zstd."
      verb="Add"
      icon={Disc}
      incompleteReason={submitBlockedReason}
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
            <FormText
              control={control}
              name="url"
              label="URL"
              type="url"
              mono
              required
              hint="A node downloads the image directly from this URL."
            />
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
          hint="Use lowercase letters, digits, dots, underscores and hyphens."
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
  const api = useApi();
  const remove = useComputeMutation({
    run: (_input: undefined, idempotency) => api.images.delete.mutate({ name, confirm: name }, idempotency),
    onSuccess: onClose,
  });
  return (
    <ConfirmDialog
      title={`Delete image ${name}?`}
      name={name}
      verb="Delete image"
      icon={Trash2}
      disabledReason={usePageContext().disabledReasonFor('developer')}
      busy={remove.isPending}
      failure={remove.failure}
      errorTitle="Failed to delete the image"
      onConfirm={() => remove.mutate(undefined)}
      onClose={onClose}
    >
      <p>The image and its copies in all storage pools will be permanently deleted.</p>
    </ConfirmDialog>
  );
};
