// Reads the source of a VM import from files that the user has chosen, with the same readers as the CLI.

import { openLibvirtSource, readLibvirtDomain } from '@quorate/client/import-libvirt';
import { openOvaSource, toArchive } from '@quorate/client/import-ova';
import { type DecompressStart, type ImportSource, openVmaSource } from '@quorate/client/import-sources';
import { AppError } from '@quorate/core/errors/app-error';
import { readOvaDescriptor } from '@quorate/core/ova/ova';
import { listOvfChoices, type OvfSelection } from '@quorate/core/ova/ovf';
import { layOutTar } from '@quorate/core/ova/tar';
import type { LibvirtPart } from '@quorate/core/vm-import/libvirt-devices';
import { useMutation } from '@tanstack/react-query';
import { useState } from 'react';
import { useApi } from '../../lib/api-context';
import { toSourceFile } from './source-file';

export type SourceKind = 'proxmox' | 'libvirt' | 'ova';

/** `partFiles` has the files of a libvirt domain, by the ID of the part. */
type Selection = OvfSelection & { readonly partFiles: ReadonlyMap<string, File | null> };
/** What the user must still choose after the first files, and the function that then opens the source. */
type Inspection = Partial<ReturnType<typeof listOvfChoices>> & {
  readonly parts?: readonly LibvirtPart[];
  readonly open: (selection: Selection) => Promise<ImportSource>;
};
type Files = readonly [File, ...File[]];

const NO_SELECTION: Selection = { partFiles: new Map() };

/** Holds the choices of the wizard's first step. `open.data` is the source after `open` has succeeded. */
export const useImportSource = () => {
  const api = useApi();
  const [kind, setKind] = useState<SourceKind>('proxmox');
  const [selection, setSelection] = useState(NO_SELECTION);
  const decompress: DecompressStart = async (start) => {
    const content = btoa(Array.from(start, (byte) => String.fromCharCode(byte)).join(''));
    const response = await api.vms.decompressImport.query({ content });
    return Uint8Array.from(atob(response.content), (character) => character.charCodeAt(0));
  };
  const inspect = useMutation({ mutationFn: (files: Files) => INSPECTORS[kind](files, decompress) });
  const open = useMutation({ mutationFn: (inspection: Inspection) => inspection.open(selection) });
  const chooseFiles = ([first, ...others]: readonly File[]): void => {
    open.reset();
    setSelection(NO_SELECTION);
    if (first === undefined) inspect.reset();
    else inspect.mutate([first, ...others]);
  };
  return {
    kind,
    selection,
    inspect,
    open,
    chooseFiles,
    chooseKind: (value: SourceKind): void => {
      setKind(value);
      chooseFiles([]);
    },
    select: (changes: Partial<Selection>): void => {
      open.reset();
      setSelection({ ...selection, ...changes });
    },
  };
};

const INSPECTORS: Record<SourceKind, (files: Files, decompress: DecompressStart) => Promise<Inspection>> = {
  proxmox: async ([file], decompress) => ({ open: () => openVmaSource(toSourceFile(file), decompress) }),
  libvirt: async ([xml]) => {
    const domain = await readLibvirtDomain(toSourceFile(xml));
    const open = ({ partFiles }: Selection) => {
      // The disks of libvirt can be sparse, and a browser cannot tell how much of a file is stored.
      const toSparseFile = (file: File) => ({ ...toSourceFile(file), storedBytes: 0 });
      const files = [...partFiles].flatMap(([id, file]) => (file ? [[id, toSparseFile(file)] as const] : []));
      return openLibvirtSource(domain, new Map(files), (_id, name) => `choose ${name ? 'that' : 'no'} file`);
    };
    return { parts: domain.parts, open };
  },
  ova: async (chosen) => {
    const files = chosen.map(toSourceFile);
    const hasDescriptor = files.some(({ name }) => /\.ovf$/i.test(name));
    if (!hasDescriptor && files.length > 1)
      throw new AppError('OVA_INVALID', {
        message: 'none of the files is an OVF descriptor',
        hint: 'Choose one .ova file, or the .ovf file together with its disks.',
      });
    const pieces = hasDescriptor ? layOutTar(files) : files;
    const choices = listOvfChoices(await readOvaDescriptor(toArchive(pieces)));
    const open = ({ sourceVm = choices.vms[0]?.id, configuration }: Selection) =>
      openOvaSource(pieces, { sourceVm, configuration });
    return { ...choices, open };
  },
};
