import type { ManifestKind } from '@quorate/core/api/manifest-kinds';
import { Download, Pencil } from 'lucide-react';
import { navigate } from '../lib/navigate';
import { pageLink } from '../lib/page-link';
import { saveFile } from '../lib/save-file';
import { useManifestText } from '../lib/use-manifest-text';
import { Button } from '../ui/button';
import { CopyButton } from '../ui/copy-button';
import { Dialog } from '../ui/dialog';
import { Skeleton } from '../ui/skeleton';
import { ReadFailure } from './failure-notice';
import { usePageContext } from './page-context';

type YamlDialogProps = { readonly kind: ManifestKind; readonly name: string; readonly onClose: () => void };

/** Shows the manifest of the resource with this full name, with buttons to copy, edit and download it. */
export const YamlDialog = ({ kind, name, onClose }: YamlDialogProps) => {
  const { query, text } = useManifestText(kind, name);
  const editReason = usePageContext().disabledReasonFor('developer', query.data?.documents[0]?.metadata.project);
  const footer = (
    <>
      <Button onClick={onClose}>Close</Button>
      <Button icon={Pencil} disabledReason={editReason} onClick={() => navigate(pageLink('/apply', { kind, name }))}>
        Edit
      </Button>
      <Button
        variant="primary"
        icon={Download}
        disabledReason={text ? null : 'The manifest is not loaded.'}
        onClick={() => saveFile(`${name}.yaml`, new Blob([text ?? ''], { type: 'application/yaml' }))}
      >
        Download
      </Button>
    </>
  );
  return (
    <Dialog
      open
      title={`Manifest of ${name}`}
      description='Apply the file with "quorate apply -f FILE". Secrets are not included.'
      onClose={onClose}
      footer={footer}
    >
      {query.isPending && <Skeleton className="h-64" />}
      <ReadFailure error={query.error} subject="The manifest" hasStaleData={text !== undefined} />
      {text && (
        <div className="flex items-start gap-1 rounded-md border border-line bg-raised py-2 pr-2 pl-3">
          <pre className="min-w-0 grow font-mono text-xs leading-5 whitespace-pre-wrap wrap-anywhere">{text}</pre>
          <CopyButton text={text} description="YAML" />
        </div>
      )}
    </Dialog>
  );
};
