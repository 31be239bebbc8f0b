// The dialogs that upload and delete the dashboard's certificate.

import { ACME_CERTIFICATE_NAME } from '@quorate/core/api/acme';
import {
  CERTIFICATE_FILE_MAX_BYTES,
  CERTIFICATE_MAX_FILES,
  CertificateUploadSchema,
  type UploadedCertificate,
} from '@quorate/core/api/certificates';
import { useQueryClient } from '@tanstack/react-query';
import { Trash2 } from 'lucide-react';
import { useState } from 'react';
import { ConfirmDialog } from '../../components/confirm-dialog';
import { FieldError, FormText } from '../../components/form/fields';
import { FormDialog } from '../../components/form/form-dialog';
import { useApiForm } from '../../components/form/use-api-form';
import { useApi, useTRPC } from '../../lib/api-context';
import { useApiMutation } from '../../lib/use-api-mutation';
import { FileField } from '../../ui/file-field';

type DialogProps = { readonly onClose: () => void };
type UploadProps = DialogProps & {
  readonly hasCertificate: boolean;
  readonly onUploaded: (result: UploadedCertificate) => void;
};
type ChosenFile = { readonly name: string; readonly base64: string };

export const UploadCertificateDialog = ({ onClose, onUploaded, ...props }: UploadProps) => {
  const [isReplacement] = useState(props.hasCertificate);
  const api = useApi();
  const trpc = useTRPC();
  const queryClient = useQueryClient();
  const { form, control } = useApiForm({
    schema: CertificateUploadSchema,
    defaultValues: { files: [] as ChosenFile[], keys: [] as ChosenFile[], password: '' },
    toInput: ({ files, keys, password }) => {
      const chosen = [...files, ...keys];
      return { files: chosen.map(({ base64 }) => base64), fileNames: chosen.map(({ name }) => name), password };
    },
    messages: { files: `Choose 1 to ${CERTIFICATE_MAX_FILES} files of at most 48 KiB each.` },
  });
  const mutation = useApiMutation({
    run: api.uploadedCertificate.set.mutate,
    onSuccess: (result) => {
      onUploaded(result);
      onClose();
    },
    onSettled: async () => {
      await queryClient.invalidateQueries(trpc.uploadedCertificate.pathFilter());
      void queryClient.invalidateQueries(trpc.certificates.pathFilter());
      void queryClient.invalidateQueries(trpc.acme.pathFilter());
    },
  });
  const readInto = (field: 'files' | 'keys') => (_first: unknown, files: readonly File[]) =>
    void Promise.all(files.map(async (file) => ({ name: file.name, base64: await readBase64(file) })))
      .catch(() => [])
      .then((contents) => form.setValue(field, contents));
  return (
    <FormDialog
      form={form}
      title="Upload certificate"
      description={`All hosts present this certificate for its DNS names.${isReplacement ? ' It replaces the current one.' : ''}`}
      verb="Upload"
      rule="admin"
      mutation={mutation}
      errorTitle="Failed to upload the certificate"
      onSubmit={(input) => mutation.mutate(isReplacement ? input : { ...input, ifNoneMatch: '*' })}
      onClose={onClose}
    >
      <FileField
        label="Certificate"
        hint="Select all files from your CA together: PEM, DER, PKCS#7 (.p7b) or PKCS#12 (.pfx)."
        accept=".pfx,.p12,.pem,.crt,.cer,.cert,.der,.p7b,.p7c,.ca-bundle,.key,.txt"
        multiple
        onFile={readInto('files')}
      />
      <FieldError message={form.formState.errors.files?.message} />
      <FileField
        label="Private key"
        hint="Only if the key is in a separate file."
        accept=".pem,.key,.der,.txt"
        onFile={readInto('keys')}
      />
      <FormText
        control={control}
        name="password"
        label="Password"
        type="password"
        autoComplete="off"
        hint="Only for an encrypted file. It is not stored."
      />
    </FormDialog>
  );
};

export const DeleteCertificateDialog = ({ onClose }: DialogProps) => (
  <ConfirmDialog
    title="Delete the uploaded certificate?"
    name={ACME_CERTIFICATE_NAME}
    verb="Delete certificate"
    icon={Trash2}
    rule="admin"
    request={(api) => api.uploadedCertificate.delete.mutate}
    input={undefined}
    refresh={(trpc) => [trpc.uploadedCertificate.pathFilter(), trpc.acme.pathFilter(), trpc.certificates.pathFilter()]}
    errorTitle="Failed to delete the certificate"
    onClose={onClose}
  >
    <p>The hosts immediately use their default certificates again, which browsers and API clients may not trust.</p>
  </ConfirmDialog>
);

/** Reads at most one byte more than the schema accepts. */
const readBase64 = async (file: File): Promise<string> =>
  btoa(String.fromCharCode(...new Uint8Array(await file.slice(0, CERTIFICATE_FILE_MAX_BYTES + 1).arrayBuffer())));
