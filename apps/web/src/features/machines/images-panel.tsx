'use client';

import type { Image, ImageTask } from '@quorate/core/api/images';
import { AddImageInputSchema } from '@quorate/core/api/images';
import { Disc, Plus, Trash2 } from 'lucide-react';
import { useEffect, useRef, useState } from 'react';
import { Heads, JobNotice, MachineLinks, RowButton } from '../../components/compute-parts';
import { ConfirmDialog } from '../../components/confirm-dialog';
import { FormSegmented, FormText } from '../../components/form/fields';
import { FormDialog } from '../../components/form/form-dialog';
import { useApiForm } from '../../components/form/use-api-form';
import { useFrame } from '../../components/frame';
import { ListState } from '../../components/list-state';
import { RelativeTime } from '../../components/time-text';
import { UploadProgress, useUpload } from '../../components/upload';
import { useApi } from '../../lib/api-context';
import { useComputeChange, useImages } from '../../lib/compute-queries';
import { formatBytes, formatPlural } from '../../lib/format';
import { useDoing } from '../../lib/use-address-query';
import { Button } from '../../ui/button';
import { FileField } from '../../ui/file-field';
import { Panel } from '../../ui/panel';
import { ActionsCell, Cell, RowHead, Table } from '../../ui/table';
import type { Tone } from '../../ui/tone';
import { ToneMark } from '../../ui/tone-mark';

const PHASES = {
  ready: ['ready', 'ok'],
  importing: ['importing', 'info'],
  deleting: ['deleting', 'info'],
  failed: ['failed', 'critical'],
} as const satisfies Record<Image['phase'], readonly [string, Tone]>;
const SOURCES = [
  { value: 'file', label: 'Upload a file' },
  { value: 'url', label: 'Download from a URL' },
] as const;

/** What machines begin as. */
export const ImagesPanel = () => {
  const refusal = useFrame().refusalFor('operator');
  const query = useImages();
  const [doing, setDoing] = useDoing<Image | 'add'>('add');
  // One that is refused leaves the list: only its job tells why.
  const [added, setAdded] = useState<ImageTask | null>(null);
  const images = query.data?.images ?? [];
  const underWay = images.flatMap(({ name, jobId, phase }) =>
    jobId !== null && phase !== 'ready' && jobId !== added?.jobId ? [{ name, jobId, phase }] : [],
  );
  const onClose = (): void => setDoing(null);
  const add = (
    <Button size="small" look="primary" icon={Plus} disabledReason={refusal} onClick={() => setDoing('add')}>
      Add image
    </Button>
  );
  return (
    <>
      {added && <JobNotice key={added.jobId} jobId={added.jobId} doing={`Importing ${added.name}`} />}
      {underWay.map(({ name, jobId, phase }) => (
        <JobNotice key={jobId} jobId={jobId} doing={`${phase === 'deleting' ? 'Deleting' : 'Importing'} ${name}`} />
      ))}
      <Panel title="All images" actions={add} flush>
        <ListState query={query} what="The images" isEmpty={images.length === 0}>
          <Table
            label="Images"
            head={<Heads names={['Name', 'State', 'Format', 'Size', 'Used by', 'Added']} actions />}
          >
            {images.map((image) => (
              <ImageRow key={image.name} image={image} refusal={refusal} onDelete={() => setDoing(image)} />
            ))}
          </Table>
        </ListState>
      </Panel>
      {doing === 'add' ? (
        <AddImageDialog onBegun={setAdded} onClose={onClose} />
      ) : (
        doing && <DeleteImageDialog name={doing.name} onClose={onClose} />
      )}
    </>
  );
};

const ImageRow = ({
  image,
  refusal,
  onDelete,
}: {
  readonly image: Image;
  readonly refusal: string | null;
  readonly onDelete: () => void;
}) => {
  const { name, format, sizeBytes, virtualBytes, vms, createdAt } = image;
  const [word, tone] = PHASES[image.phase];
  const isBuiltIn = image.file === null && createdAt === null;
  const obstacle = isBuiltIn
    ? 'Built-in images cannot be deleted.'
    : vms.length > 0
      ? `The image is used by ${formatPlural(vms.length, 'VM')}.`
      : null;
  return (
    <tr>
      <RowHead>
        <span className="font-medium whitespace-nowrap">{name}</span>
        {image.url && <span className="block max-w-80 truncate text-xs text-soft">{image.url}</span>}
      </RowHead>
      <Cell>
        <ToneMark tone={tone}>{word}</ToneMark>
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
        <MachineLinks names={vms} />
      </Cell>
      <Cell>
        <span className="whitespace-nowrap">{createdAt === null ? 'built-in' : <RelativeTime at={createdAt} />}</span>
      </Cell>
      <ActionsCell>
        <RowButton verb="Delete…" name={name} refusal={refusal ?? obstacle} isDanger onClick={onDelete} />
      </ActionsCell>
    </tr>
  );
};

/** Of a file or an address: without its path and its ending. */
const nameFrom = (text: string): string =>
  (text.split(/[?#]/)[0]?.split('/').at(-1) ?? '')
    .toLowerCase()
    .replace(/\.(qcow2|img|raw|iso)$/, '')
    .replaceAll(/[^a-z0-9._-]+/g, '-')
    .replace(/^[^a-z0-9]+/, '')
    .slice(0, 64);

const AddImageDialog = ({
  onBegun,
  onClose,
}: {
  readonly onBegun: (task: ImageTask) => void;
  readonly onClose: () => void;
}) => {
  const api = useApi();
  const taken = useImages().data?.images.filter(({ phase }) => phase !== 'failed') ?? [];
  const [file, setFile] = useState<File | null>(null);
  const { form, control, values } = useApiForm({
    schema: AddImageInputSchema,
    defaultValues: { source: 'file' as 'file' | 'url', url: '', sha256: '', name: '' },
    // An uploaded file that is named after the image is deleted together with the image.
    toInput: ({ source, name, url, sha256 }) =>
      source === 'file'
        ? { name, file: `${name}.image` }
        : { name, url: url.trim(), sha256: sha256.trim().toLowerCase() },
    fields: { file: 'name' },
    messages: { url: 'Enter a URL that starts with https:// or http://.' },
  });
  const { source, name } = values;
  // The name follows the file or the URL until the user edits the name.
  const isNameEdited = useRef(false);
  const suggestedName = nameFrom(source === 'url' ? values.url : (file?.name ?? ''));
  const { setValue } = form;
  useEffect(() => {
    if (!isNameEdited.current) setValue('name', suggestedName);
  }, [setValue, suggestedName]);
  const upload = useUpload(file, () => undefined);
  const add = useComputeChange({
    run: async (input: { name: string; file?: string; url?: string; sha256?: string }, once) => {
      if (input.file !== undefined) await upload.change.mutateAsync(input.file);
      return api.images.add.mutate(input, once);
    },
    onSuccess: onBegun,
  });
  const lack =
    source === 'file' && file === null
      ? 'Choose a file first.'
      : taken.some((one) => one.name === name)
        ? `An image named ${name} already exists.`
        : null;
  return (
    <FormDialog
      form={form}
      title="Add image"
      description="Use a cloud image (qcow2 or raw) to create VMs that are ready to run. Use an ISO to install an operating system through the VNC console."
      verb="Add"
      icon={Disc}
      lack={lack}
      change={add}
      what="Failed to add the image"
      onSubmit={(input) => add.mutate(input, { onSuccess: onClose })}
      onClose={onClose}
    >
      <fieldset disabled={add.isPending} className="flex min-w-0 flex-col gap-3">
        <div>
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
              hint="The cluster downloads the image directly from this URL."
            />
            <FormText
              control={control}
              name="sha256"
              label="SHA-256"
              mono
              required
              hint="The checksum published with the image (64 hexadecimal digits)."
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
      {upload.change.isPending && <UploadProgress {...upload.progress} />}
    </FormDialog>
  );
};

const DeleteImageDialog = ({ name, onClose }: { readonly name: string; readonly onClose: () => void }) => {
  const api = useApi();
  const remove = useComputeChange({
    run: (_input: undefined, once) => api.images.delete.mutate({ name, confirm: name }, once),
    onSuccess: onClose,
  });
  return (
    <ConfirmDialog
      title={`Delete image ${name}?`}
      name={name}
      verb="Delete image"
      icon={Trash2}
      refusal={useFrame().refusalFor('operator')}
      busy={remove.isPending}
      failure={remove.failure}
      what="Failed to delete the image"
      onConfirm={() => remove.mutate(undefined)}
      onClose={onClose}
    >
      <p>The image and its copies in all storage pools will be permanently deleted.</p>
    </ConfirmDialog>
  );
};
