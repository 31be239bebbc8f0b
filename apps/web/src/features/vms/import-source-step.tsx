import type { ImportSource } from '@quorate/client/import-sources';
import type { LibvirtPart } from '@quorate/core/vm-import/libvirt-devices';
import { toSafeText } from '@quorate/core/vm-import/source-text';
import type { ReactNode } from 'react';
import { ActionDialog } from '../../components/action-dialog';
import { Code } from '../../components/compute-components';
import { DocumentLink } from '../../components/document-link';
import { FailureNotice } from '../../components/failure-notice';
import { toApiFailure } from '../../lib/api-failure';
import { InitialFocus } from '../../ui/dialog';
import { FileField } from '../../ui/file-field';
import { SelectField } from '../../ui/select-field';
import type { SourceKind, useImportSource } from './use-import-source';

type SourceStepProps = {
  readonly source: ReturnType<typeof useImportSource>;
  readonly onNext: (source: ImportSource) => void;
  readonly onClose: () => void;
};

const KINDS = {
  proxmox: {
    label: 'Proxmox VE backup',
    fileLabel: 'Backup file',
    accept: '.vma,.zst,.gz,.lzo',
    hint: (
      <>
        Shut the VM down, and run <Code>vzdump ID --compress zstd</Code>. A plain .vma file, gzip and lzo work too.
      </>
    ),
  },
  libvirt: {
    label: 'libvirt domain, or the output of virt-v2v',
    fileLabel: 'Domain XML',
    accept: '.xml',
    hint: (
      <>
        Shut the domain down, run <Code>virsh dumpxml --inactive NAME &gt; vm.xml</Code>, and copy its disks.
      </>
    ),
  },
  ova: {
    label: 'OVA or OVF export of VMware or VirtualBox',
    fileLabel: 'OVA file, or OVF files',
    accept: '',
    hint: 'Use "Export OVF Template" or "Export Appliance". Choose the .ova file, or the .ovf file with its disks and its .mf file.',
  },
} satisfies Record<SourceKind, { label: string; fileLabel: string; accept: string; hint: ReactNode }>;
const KIND_OPTIONS = Object.entries(KINDS).map(([value, { label }]) => ({ value: value as SourceKind, label }));

const PART_LABELS = { disk: 'Disk', firmwareVars: 'UEFI variables (optional)', tpmState: 'TPM state (optional)' };
const OMISSIONS = {
  disk: '',
  firmwareVars: ' Without this file, the VM loses its boot entries and enrolled keys.',
  tpmState: ' Without this file, the VM loses the keys in its TPM.',
};

/** The first step of the import wizard, in which the user chooses the files. */
export const ImportSourceStep = ({ source, onNext, onClose }: SourceStepProps) => {
  const { kind, selection, inspect, open, select } = source;
  const { fileLabel, accept, hint } = KINDS[kind];
  const { parts = [], vms = [], configurations = [] } = inspect.data ?? {};
  const missingDisk = parts.find((part) => part.kind === 'disk' && !selection.partFiles.get(part.id));
  const diskReason = missingDisk ? `Choose the file of disk ${missingDisk.id}.` : null;
  const error = inspect.error ?? open.error;
  return (
    <ActionDialog
      sticky
      title="Import VM"
      description="Step 1 of 5. Choose the source. Its files are only read."
      verb="Next"
      variant="primary"
      disabledReason={inspect.data || inspect.isPending ? diskReason : 'Choose a source that can be imported.'}
      busy={inspect.isPending || open.isPending}
      action={() => inspect.data && open.mutate(inspect.data, { onSuccess: (opened) => onNext(opened) })}
      notice={error && <FailureNotice failure={toApiFailure(error)} errorTitle="This source cannot be imported" />}
      onClose={onClose}
    >
      <InitialFocus>
        <SelectField label="Source" size="normal" options={KIND_OPTIONS} value={kind} onValue={source.chooseKind} />
      </InitialFocus>
      <FileField
        key={kind}
        label={fileLabel}
        accept={accept}
        hint={hint}
        multiple={kind === 'ova'}
        initialFiles={inspect.variables ?? []}
        onFile={(_first, files) => source.chooseFiles(files)}
      />
      {parts.map((part) => (
        <FileField
          key={`${inspect.submittedAt} ${part.id}`}
          label={part.kind === 'disk' ? `${PART_LABELS.disk} ${part.id}` : PART_LABELS[part.kind]}
          accept=""
          hint={describePart(part)}
          initialFiles={[selection.partFiles.get(part.id) ?? []].flat()}
          onFile={(file) => select({ partFiles: new Map(selection.partFiles).set(part.id, file) })}
        />
      ))}
      {vms.length > 1 && (
        <SelectField
          label="VM"
          size="normal"
          hint="The export contains several VMs. Import them one at a time."
          options={vms.map(({ id, name }) => ({ value: id, label: name }))}
          value={selection.sourceVm ?? vms[0]?.id ?? ''}
          onValue={(sourceVm) => select({ sourceVm })}
        />
      )}
      {configurations.length > 1 && (
        <SelectField
          label="Deployment option"
          size="normal"
          options={configurations.map((value) => ({ value, label: value }))}
          value={selection.configuration ?? configurations[0] ?? ''}
          onValue={(configuration) => select({ configuration })}
        />
      )}
      <p className="text-soft">
        Drivers, NIC names and disk encryption can need attention.{' '}
        <DocumentLink to="guides/import-vms#before-you-import">Prepare the guest</DocumentLink>
      </p>
    </ActionDialog>
  );
};

const describeLocation = ({ location }: LibvirtPart): string => {
  if (location.type === 'path') return location.path;
  return location.type === 'volume'
    ? `volume ${location.volume} in pool ${location.pool}`
    : `${location.name} (${location.protocol})`;
};

const describePart = (part: LibvirtPart): string => {
  const format = part.kind === 'disk' ? `, in the format ${toSafeText(part.format ?? 'raw')}` : '';
  return `A copy of ${toSafeText(describeLocation(part), 200)}${format}.${OMISSIONS[part.kind]}`;
};
