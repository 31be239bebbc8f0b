'use client';

import { describeOva } from '@quorate/client/import-sources';
import { type ExportedHardware, ImportVmInputSchema, suggestVmName } from '@quorate/core/api/vm-import';
import { readOva } from '@quorate/core/ova/ova';
import type { ByteRange } from '@quorate/core/ova/tar';
import { Import } from 'lucide-react';
import { useRef, useState } from 'react';
import type { z } from 'zod';
import { vmPagePath } from '../../components/compute-components';
import { FormCheckbox, FormSelect } from '../../components/form/fields';
import { FormDialog, NameField } from '../../components/form/form-dialog';
import { toOptional } from '../../components/form/form-rules';
import { useApiForm } from '../../components/form/use-api-form';
import { useToFullName } from '../../components/project-components';
import { UploadProgress } from '../../components/upload';
import { useApi } from '../../lib/api-context';
import { useComputeMutation, useNetworks } from '../../lib/compute-queries';
import { formatBytes, formatPlural } from '../../lib/format';
import { navigate } from '../../lib/navigate';
import { toNameOption } from '../../lib/resources';
import { FileField } from '../../ui/file-field';
import { useImportUpload } from './use-import-upload';
import { PlacementFields } from './vm-fields';

type Chosen = Awaited<ReturnType<typeof readChosenFile>>;
const OptionsSchema = ImportVmInputSchema.omit({ hardware: true, parts: true });

const readChosenFile = async (file: File) => {
  const slice = ({ offset, length }: ByteRange): Blob => file.slice(offset, offset + length);
  const archive = {
    sizeBytes: file.size,
    read: async (range: ByteRange) => new Uint8Array(await slice(range).arrayBuffer()),
  };
  const { hardware, parts } = await describeOva(await readOva(archive), archive);
  const contents = new Map(parts.map(({ part, range }) => [part.id, slice(range)]));
  return { hardware, parts: parts.map(({ part }) => part), contents };
};

const listSourceNetworks = (chosen: Chosen | null): string[] => [
  ...new Set(chosen?.hardware.nics.map(({ network }) => network)),
];

/** A dialog that previews an OVA file, starts the import, uploads the disks, and opens the page of the new VM. */
export const ImportVmDialog = ({ onClose }: { readonly onClose: () => void }) => {
  const api = useApi();
  const qualify = useToFullName();
  const networks = useNetworks().data?.items ?? [];
  const [chosen, setChosen] = useState<Chosen | null>(null);
  const [problem, setProblem] = useState<string | null>(null);
  const sources = listSourceNetworks(chosen);
  const { form, control } = useApiForm({
    schema: OptionsSchema,
    defaultValues: { name: '', node: '', pool: '', keepMacs: true, start: false, targets: [] as string[] },
    toInput: ({ name, node, pool, targets, ...options }) => ({
      ...options,
      name,
      node: toOptional(node),
      pool: toOptional(pool),
      networkMap: sources.map((from, index) => ({ from, to: targets[index] || null })),
      sourceIsOff: options.start,
    }),
  });
  const latestFile = useRef<File | null>(null);
  const chooseFile = async (file: File | null): Promise<void> => {
    latestFile.current = file;
    setChosen(null);
    setProblem(null);
    const result = file && (await readChosenFile(file).catch((error: Error) => error));
    if (file === null || result === null || latestFile.current !== file) return;
    if (result instanceof Error) return setProblem(`This file cannot be imported: ${result.message}.`);
    form.setValue('name', suggestVmName(result.hardware.name));
    form.setValue('targets', Array(result.hardware.nics.length).fill(qualify('default')));
    setChosen(result);
  };
  const { upload, progress } = useImportUpload();
  const start = useComputeMutation({
    run: async (options: z.input<typeof OptionsSchema>, idempotency) => {
      const { contents, ...source } = chosen as Chosen;
      const task = await api.vms.import.mutate({ ...options, ...source }, idempotency);
      await upload(task, contents);
      return task;
    },
    onSuccess: ({ name }) => navigate(vmPagePath(name)),
  });
  const targets = [...networks.map(toNameOption), { value: '', label: 'No NIC' }];
  return (
    <FormDialog
      form={form}
      title="Import VM"
      description="Create a VM from an OVA file that was exported from VMware or VirtualBox."
      verb="Import"
      rule="operator"
      icon={Import}
      disabledReason={chosen === null ? 'Choose an OVA file first.' : null}
      mutation={start}
      errorTitle="Failed to import the VM"
      onSubmit={(input) => start.mutate({ ...input, name: qualify(input.name) })}
      onClose={onClose}
    >
      <fieldset disabled={start.isPending} className="flex min-w-0 flex-col gap-3">
        <FileField
          label="OVA file"
          accept=".ova"
          hint={describeFile(chosen)}
          onFile={(file) => void chooseFile(file)}
        />
        {problem !== null && (
          <p role="alert" className="text-xs text-critical">
            {problem}
          </p>
        )}
        <NameField control={control} name="name" label="Name" />
        {sources.map((source, index) => (
          <FormSelect
            key={source}
            control={control}
            name={`targets.${index}`}
            label={`Network for "${source}"`}
            options={targets}
          />
        ))}
        <PlacementFields defaultPoolLabel="Default (the default pool, with HA if shared, or local)" />
        <FormCheckbox control={control} name="keepMacs">
          Keep the exported MAC addresses
        </FormCheckbox>
        <FormCheckbox control={control} name="start">
          The source VM is off and stays off. Start the new VM after the import.
        </FormCheckbox>
      </fieldset>
      {chosen !== null && <ImportNotes notes={listNotes(chosen.hardware)} />}
      {progress !== null && <UploadProgress {...progress} />}
    </FormDialog>
  );
};

const describeFile = (chosen: Chosen | null): string => {
  if (chosen === null) return 'Keep this page open until the upload is complete.';
  const { cpus, memoryBytes, disks, firmware } = chosen.hardware;
  const size = `${formatPlural(cpus, 'vCPU')}, ${formatBytes(memoryBytes)} memory`;
  return `${size}, ${formatPlural(disks.length, 'disk')}, ${firmware.toUpperCase()}`;
};

const listNotes = ({ notes, omitted }: ExportedHardware): string[] => [
  ...notes,
  ...omitted.map((entry) => `Not carried over: ${entry}`),
];

const ImportNotes = ({ notes }: { readonly notes: readonly string[] }) =>
  notes.length > 0 && (
    <section aria-label="Import notes">
      <p className="font-medium">Import notes</p>
      <ul className="list-disc pl-5 text-xs break-words text-soft">
        {notes.map((note) => (
          <li key={note}>{note}</li>
        ))}
      </ul>
    </section>
  );
