import { roleAllows } from '@quorate/core/access/role-allows';
import { type CreateImageInput, type ImageTask, imageKind } from '@quorate/core/api/images';
import { Disc } from 'lucide-react';
import { useEffect, useRef, useState } from 'react';
import { FormCheckbox, FormSegmented, FormText } from '../../components/form/fields';
import { FormDialog } from '../../components/form/form-dialog';
import { NameField } from '../../components/form/name-field';
import { useApiForm } from '../../components/form/use-api-form';
import { useToFullName } from '../../components/project-components';
import { useApi } from '../../lib/api-context';
import { useComputeMutation, useImages } from '../../lib/compute-queries';
import { formatBytes } from '../../lib/format';
import { useRoles } from '../../lib/project-context';
import { findResource } from '../../lib/resources';
import { FileField } from '../../ui/file-field';

const SOURCES = [
  { value: 'file', label: 'Upload a file' },
  { value: 'url', label: 'Download from a URL' },
] as const;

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

/** Starts the import of an image. `onStarted` receives the file that it must upload, or null for a URL. */
export const AddImageDialog = ({
  onStarted,
  onClose,
}: {
  readonly onStarted: (task: ImageTask, file: File | null) => void;
  readonly onClose: () => void;
}) => {
  const api = useApi();
  const qualify = useToFullName('image');
  const canUseUrl = roleAllows(useRoles().role, 'operator');
  // The upload of an image that is being imported can be resumed.
  const existingImages = useImages().data?.items.filter(({ status }) => status.phase === 'ready') ?? [];
  const [file, setFile] = useState<File | null>(null);
  const { form, control, values } = useApiForm({
    schema: imageKind.createSchema,
    defaultValues: { source: 'file' as 'file' | 'url', url: '', checksum: '', name: '', isRaw: false },
    toInput: ({ source, name, url, checksum, isRaw }) => ({
      metadata: { name: qualify(name) },
      spec: {
        ...(source === 'url' && { url: url.trim(), ...toChecksumField(checksum) }),
        ...(isRaw && { format: 'raw' as const }),
      },
    }),
    fields: { sha256: 'checksum', sha512: 'checksum' },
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
  const upload = source === 'file' ? file : null;
  const add = useComputeMutation({
    run: (input: CreateImageInput, idempotency) => {
      if (upload === null) return api.images.create.mutate(input, idempotency);
      const resumeKey = `${upload.size} ${upload.lastModified} ${upload.name}`;
      const request = { ...input, upload: { sizeBytes: upload.size, resumeKey } };
      return api.images.import.mutate(request, idempotency);
    },
    onSuccess: (task: ImageTask) => onStarted(task, upload),
  });
  const submitBlockedReason =
    source === 'file' && file === null
      ? 'Choose a file first.'
      : upload?.size === 0
        ? 'The file is empty.'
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
        <NameField
          control={control}
          name="name"
          onValue={() => {
            isNameEdited.current = true;
          }}
        />
        <FormCheckbox control={control} name="isRaw">
          Set the format to raw, for a disk without a boot sector
        </FormCheckbox>
      </fieldset>
    </FormDialog>
  );
};
