import * as z from 'zod';
import { MANIFEST_KINDS } from '../api/manifest-kinds';
import { DOCUMENT_SCHEMAS } from './documents';

/**
 * Generates the JSON Schema of one manifest document, in draft 7, which editors support best. The schema cannot express
 * rules that involve several fields or other resources, so a replica can still reject a document that matches it.
 */
export const createManifestJsonSchema = (): Record<string, unknown> => ({
  title: 'Quorate manifest',
  ...z.toJSONSchema(z.union(MANIFEST_KINDS.map((kind) => DOCUMENT_SCHEMAS[kind].meta({ title: kind }))), {
    target: 'draft-7',
    io: 'input',
    // Strict validators reject unknown keywords and formats.
    override: ({ jsonSchema }) => {
      delete jsonSchema.secret;
      if (jsonSchema.pattern !== undefined) delete jsonSchema.format;
    },
  }),
});
