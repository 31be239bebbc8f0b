import { UploadFileInputSchema } from '@quorate/core/api/files';
import { Upload } from 'lucide-react';
import { useState } from 'react';
import { FormDialog } from '../../components/form/form-dialog';
import { NameField } from '../../components/form/name-field';
import { useApiForm } from '../../components/form/use-api-form';
import { UploadProgress, useUpload } from '../../components/upload';
import { formatBytes } from '../../lib/format';
import { FileField } from '../../ui/file-field';
import { suggestFileName } from './suggest-name';

/** Uploads a local file to the cluster. The dialog closes when a majority of the voters has stored the file. */
export const UploadDialog = ({
  onClose,
  onChange,
}: {
  readonly onClose: () => void;
  readonly onChange: () => unknown;
}) => {
  const [file, setFile] = useState<File | null>(null);
  const { form, control } = useApiForm({
    schema: UploadFileInputSchema.pick({ name: true }),
    defaultValues: { name: '' },
    toInput: ({ name }) => ({ name: name.trim() }),
  });
  const { mutation, progress } = useUpload(file, onChange);
  return (
    <FormDialog
      form={form}
      title="Upload file"
      description="To resume a canceled or interrupted upload, select the same file again."
      verb="Upload"
      icon={Upload}
      rule="operator"
      disabledReason={file === null ? 'Select a file first.' : null}
      mutation={mutation}
      errorTitle="Failed to upload the file"
      onSubmit={({ name }) => mutation.mutate(name, { onSuccess: onClose })}
      onClose={onClose}
    >
      <fieldset disabled={mutation.isPending} className="flex min-w-0 flex-col gap-3">
        <FileField
          label="File"
          accept=""
          hint={
            file ? formatBytes(file.size) : 'Do not upload secrets. Any user with the viewer role can download files.'
          }
          onFile={(chosen) => {
            setFile(chosen);
            form.setValue('name', suggestFileName(chosen?.name ?? ''));
            mutation.reset();
          }}
        />
        <NameField control={control} name="name" hint="Allowed characters: letters, digits and _ . + @ -" />
      </fieldset>
      {mutation.isPending && <UploadProgress {...progress} />}
    </FormDialog>
  );
};
