/** How the routes of whole files and of consoles appear in the documents: they are no procedures, so nothing else tells of them. */
import { ImportedSnapshotSchema } from '@quorate/core/api/backups';
import { StoredFileSchema } from '@quorate/core/api/files';
import { ManifestSchema } from '@quorate/core/backup/manifest';
import { z } from 'zod';
import { CONSOLE_SOCKET_PATH } from '../trpc/vm-console';
import { FILE_CONTENT_PATH } from './file-contents';
import { accessWords } from './operations';
import { SNAPSHOT_FILE_PATH, SNAPSHOT_MANIFEST_PATH } from './snapshot-files';

const problem = { $ref: '#/components/responses/Problem' };
const binary = { 'application/octet-stream': { schema: { type: 'string', format: 'binary' } } };
const json = (schema: z.ZodType) => ({ 'application/json': { schema: z.toJSONSchema(schema, { io: 'output', unrepresentable: 'any' }) } });
const parameters = [
  { name: 'name', in: 'path', required: true, schema: { type: 'string' } },
  { name: 'ticket', in: 'query', required: false, description: 'Ticket that was given before; without it credentials are needed', schema: { type: 'string' } },
];
const common = { tags: ['backups'], description: accessWords({ access: 'admin', scope: 'backups' }) };
const sha256 = { name: 'sha256', in: 'query', required: false, description: 'Of the whole file; needed to upload', schema: { type: 'string' } };
const offset = { name: 'offset', in: 'query', required: false, description: 'Where in the file the body begins', schema: { type: 'integer' } };

/** Made when it is asked for. */
export const wholeFileOperations = () =>
  [
    {
      ...common,
      path: SNAPSHOT_FILE_PATH,
      method: 'get',
      operationId: 'backups.file',
      summary: 'Download a snapshot that this replica has; takes Range',
      parameters,
      responses: {
        200: { description: 'The file.', content: binary },
        206: { description: 'The part that was asked for.', content: binary },
        default: problem,
      },
    },
    {
      ...common,
      path: SNAPSHOT_FILE_PATH,
      method: 'put',
      operationId: 'backups.import',
      summary: 'Upload a snapshot to this replica; taken in whole or not at all',
      parameters,
      requestBody: { required: true, content: binary },
      responses: { 201: { description: 'Taken in; a job verifies it.', content: json(ImportedSnapshotSchema) }, default: problem },
    },
    {
      ...common,
      path: SNAPSHOT_MANIFEST_PATH,
      method: 'get',
      operationId: 'backups.manifest',
      summary: 'Download what is known of a snapshot since it was taken',
      parameters,
      responses: { 200: { description: 'The manifest.', content: json(ManifestSchema) }, default: problem },
    },
    {
      tags: ['files'],
      description: accessWords({ access: 'viewer', scope: 'files' }),
      path: FILE_CONTENT_PATH,
      method: 'get',
      operationId: 'files.content',
      summary: 'Download a file through any replica; takes Range',
      parameters: [...parameters, sha256],
      responses: {
        200: { description: 'The file.', content: binary },
        206: { description: 'The part that was asked for.', content: binary },
        default: problem,
      },
    },
    {
      tags: ['files'],
      description: accessWords({ access: 'operator', scope: 'files' }),
      path: FILE_CONTENT_PATH,
      method: 'put',
      operationId: 'files.send',
      summary: 'Upload a file, or go on with it, at any replica',
      parameters: [...parameters, sha256, offset],
      requestBody: { required: true, content: binary },
      responses: {
        201: { description: 'A majority of the voters has it on disk.', content: json(StoredFileSchema) },
        202: { description: 'Not safe yet: bytes lack, or it is still being copied.', content: json(StoredFileSchema) },
        default: problem,
      },
    },
    {
      tags: ['vms'],
      description: `A WebSocket (RFC 6455). Offer the \`protocols\` of POST /v1/vms/{name}/console, or show credentials. ${accessWords({ access: 'operator', scope: 'vms' })}`,
      path: CONSOLE_SOCKET_PATH,
      method: 'get',
      operationId: 'vms.socket',
      summary: 'Open the serial console or the screen of a machine, through any replica',
      parameters: [parameters[0], { name: 'kind', in: 'query', required: false, schema: { type: 'string', enum: ['serial', 'screen'], default: 'serial' } }],
      responses: { 101: { description: 'Bytes both ways, in binary messages.' }, default: problem },
    },
  ] as const;
