'use client';

import type { CreateVmInput } from '@quorate/core/api/vms';
import { DEFAULT_PROJECT } from '@quorate/core/resources/metadata';
import { formatList } from '../../lib/format';
import { useProject, useProjects } from '../../lib/project-context';
import { Button } from '../../ui/button';
import { CopyBlock } from '../../ui/copy-block';
import { Dialog } from '../../ui/dialog';
import { listSecrets, toCreateCommand, toManifest } from './create-vm-equivalents';

type EquivalentsProps = { readonly input: CreateVmInput; readonly onClose: () => void };

/** Shows the command and the manifest that create the same VM as the form. */
export const EquivalentsDialog = ({ input, onClose }: EquivalentsProps) => {
  const current = useProject() ?? DEFAULT_PROJECT;
  const isOnlyProject = useProjects().data?.items.length === 1 && current === DEFAULT_PROJECT;
  const project = isOnlyProject ? null : current;
  const secrets = listSecrets(input);
  return (
    <Dialog
      open
      title="Command and manifest"
      description="Both create the same VM as the form. Neither contains a secret."
      footer={<Button onClick={onClose}>Close</Button>}
      onClose={onClose}
    >
      <CopyBlock label="Command" text={toCreateCommand(input, project)} />
      {secrets.length > 0 && (
        <p className="-mt-2 text-xs text-faint">
          First save {formatList(secrets.map(({ label, file }) => `the ${label} in ${file}`))}.
        </p>
      )}
      <CopyBlock label="Manifest" hint="quorate apply -f FILE" text={toManifest(input, project)} />
      {secrets.length > 0 && (
        <p className="-mt-2 text-xs text-faint wrap-anywhere">
          The dashboard asks for each secret when you apply the manifest. For the CLI, set{' '}
          {formatList(secrets.map(({ name }) => `QUORATE_SECRET_${name}`))}.
        </p>
      )}
    </Dialog>
  );
};
