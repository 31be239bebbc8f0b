'use client';

import { UploadFileInputSchema } from '@quorate/core/api/files';
import { Upload } from 'lucide-react';
import { useId, useState } from 'react';
import { FailureNotice } from '../../components/failure-notice';
import { FormText } from '../../components/form/fields';
import { Form } from '../../components/form/form';
import { useApiForm } from '../../components/form/use-api-form';
import { usePageContext } from '../../components/page-context';
import { UploadProgress, useUpload } from '../../components/upload';
import { formatBytes } from '../../lib/format';
import { Button } from '../../ui/button';
import { Dialog } from '../../ui/dialog';
import { FileField } from '../../ui/file-field';

/** Uploads a local file to the cluster. The dialog closes when a majority of the voters has stored the file. */
export const UploadDialog = ({
  onClose,
  onChange,
}: {
  readonly onClose: () => void;
  readonly onChange: () => unknown;
}) => {
  const formId = useId();
  const [file, setFile] = useState<File | null>(null);
  const { form, control } = useApiForm({
    schema: UploadFileInputSchema.pick({ name: true }),
    defaultValues: { name: '' },
    toInput: ({ name }) => ({ name: name.trim() }),
  });
  const { mutation, progress } = useUpload(file, onChange);
  const disabledReason =
    usePageContext().disabledReasonFor('operator') ?? (file === null ? 'Select a file first.' : null);
  return (
    <Dialog
      open
      sticky
      onClose={onClose}
      title="Upload file"
      description="To resume a canceled or interrupted upload, select the same file again."
      footer={
        <>
          <Button onClick={onClose}>Cancel</Button>
          <Button
            variant="primary"
            type="submit"
            form={formId}
            icon={Upload}
            disabledReason={disabledReason}
            busy={mutation.isPending}
          >
            Upload
          </Button>
        </>
      }
    >
      <Form
        form={form}
        id={formId}
        isBlocked={disabledReason !== null || mutation.isPending}
        onSubmit={({ name }) => mutation.mutate(name, { onSuccess: onClose })}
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
              form.setValue(
                'name',
                (chosen?.name ?? '')
                  .replaceAll(/[^\w.+@-]+/g, '-')
                  .slice(-100)
                  .replace(/^\W+/, ''),
              );
              mutation.reset();
            }}
          />
          <FormText
            control={control}
            name="name"
            label="Name"
            mono
            required
            autoComplete="off"
            hint="Allowed characters: letters, digits and _ . + @ -"
          />
        </fieldset>
      </Form>
      {mutation.isPending && <UploadProgress {...progress} />}
      {mutation.failure && <FailureNotice failure={mutation.failure} errorTitle="Failed to upload the file" />}
    </Dialog>
  );
};
