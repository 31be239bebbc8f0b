import type { ExportedHardware } from '@quorate/core/api/vm-import';
import { type OvfSelection, parseOvf } from '@quorate/core/ova/ovf';
import type { Parser } from '../../../../platform/parsing/parser';

/** This is a separate file, so that the parser process does not include the code that imports a VM. */
export const ovfParser: Parser<OvfSelection & { readonly text: string }, ExportedHardware> = {
  subject: 'the OVF descriptor',
  parse: ({ text, ...selection }) => parseOvf(text, selection),
};
