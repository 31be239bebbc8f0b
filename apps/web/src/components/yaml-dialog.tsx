'use client';

import type { ManifestKind } from '@quorate/core/api/manifest-kinds';
import { useQuery } from '@tanstack/react-query';
import { Download } from 'lucide-react';
import { stringify } from 'yaml';
import { useTRPC } from '../lib/api-context';
import { saveFile } from '../lib/save-file';
import { Button } from '../ui/button';
import { CopyButton } from '../ui/copy-button';
import { Dialog } from '../ui/dialog';
import { Skeleton } from '../ui/skeleton';
import { ReadFailure } from './failure-notice';

type YamlDialogProps = { readonly kind: ManifestKind; readonly name: string; readonly onClose: () => void };

/** Shows the manifest of the resource with this full name, with buttons to copy and to download it. */
export const YamlDialog = ({ kind, name, onClose }: YamlDialogProps) => {
  const query = useQuery(useTRPC().manifests.export.queryOptions({ kinds: [kind], name }, { gcTime: 0 }));
  const text = query.data?.documents
    .map((manifest) => stringify(manifest, { compat: 'yaml-1.1', lineWidth: 0 }))
    .join('---\n');
  const footer = (
    <>
      <Button onClick={onClose}>Close</Button>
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
