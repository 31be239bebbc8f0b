import { type OvfVm, parseOvf } from '@quorate/core/ova/ovf';
import type { Parser } from '../../../../platform/parsing/parser';

/** This is a separate file, so that the parser process does not include the code that imports a VM. */
export const ovfParser: Parser<{ readonly text: string; readonly configuration: string | undefined }, OvfVm> = {
  subject: 'the OVF descriptor',
  parse: ({ text, configuration }) => parseOvf(text, configuration),
};
