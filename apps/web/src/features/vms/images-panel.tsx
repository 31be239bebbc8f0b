// The content of the Images page: the list of disk images and ISOs, and the dialog that deletes one.

import { canViewProject } from '@quorate/core/access/project-access';
import { IMAGE_PART, type Image, type ImageTask, REDUNDANT_CONDITION } from '@quorate/core/api/images';
import { isPublicImage } from '@quorate/core/catalog/public-images';
import { DEFAULT_PROJECT } from '@quorate/core/resources/metadata';
import { Plus, Trash2 } from 'lucide-react';
import { useState } from 'react';
import { CellLine, MetadataMark } from '../../components/cell-parts';
import { ComputeFailure, JobNotice, RowButton } from '../../components/compute-components';
import { ConfirmDialog } from '../../components/confirm-dialog';
import { FailureNotice } from '../../components/failure-notice';
import { useLabelsEditor } from '../../components/labels-editor';
import { ListState } from '../../components/list-state';
import { usePageContext } from '../../components/page-context';
import { CreateInProject } from '../../components/project-components';
import { RelativeTime } from '../../components/time-text';
import { useYamlView } from '../../components/yaml-view';
import { useApi } from '../../lib/api-context';
import { toApiFailure } from '../../lib/api-failure';
import { useComputeMutation, useImages } from '../../lib/compute-queries';
import { formatBytes, formatPlural } from '../../lib/format';
import { useIsMember, useProjects, useRoles } from '../../lib/project-context';
import { useOpenDialog } from '../../lib/use-query-params';
import { ActionMenu } from '../../ui/action-menu';
import { Button } from '../../ui/button';
import { type Column, DataTable } from '../../ui/data-table';
import { Notice } from '../../ui/notice';
import { Panel } from '../../ui/panel';
import { StatusLabel } from '../../ui/status-label';
import type { Tone } from '../../ui/tone';
import { AddImageDialog } from './add-image-dialog';
import { CopyImageDialog } from './copy-image-dialog';
import { toSourceFile } from './source-file';
import { useImportUpload } from './use-import-upload';

const PHASES = {
  ready: ['ready', 'ok'],
  importing: ['importing', 'info'],
  deleting: ['deleting', 'info'],
  failed: ['failed', 'critical'],
} as const satisfies Record<Image['status']['phase'], readonly [string, Tone]>;
const RESUME_HINT =
  'To resume the upload, add the image again with the same name and file. Otherwise, cancel its import.';

const COLUMNS: readonly Column<Image>[] = [
  { header: 'Name', cell: (image) => <ImageName image={image} />, sortValue: ({ metadata }) => metadata.fullName },
  {
    header: 'State',
    cell: ({ status }) => {
      if (status.conditions.some((condition) => condition.type === REDUNDANT_CONDITION && condition.status !== 'true'))
        return <StatusLabel tone="warning">ready, no second copy</StatusLabel>;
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
  const upload = useImportUpload('images');
  const onStarted = (task: ImageTask, file: File | null): void => {
    setImportTask(task);
    if (file === null) return;
    const read = (from: number) => toSourceFile(file).readPart({ offset: 0, length: file.size }, from);
    upload.mutate({ ...task, parts: [{ id: IMAGE_PART, read }] });
  };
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
      {upload.isPending && <Notice tone="info" title="Keep this browser tab open until the import is complete." />}
      {upload.isError && (
        <FailureNotice
          failure={toApiFailure(upload.error)}
          errorTitle="The upload was interrupted"
          hint={RESUME_HINT}
        />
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
          <AddImageDialog onStarted={onStarted} onClose={onClose} />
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
