/**
 * The route that downloads a file or a directory from a VM backup. A client presents a ticket from `vmBackups.download`,
 * or credentials, in which case the route calls that procedure itself. A download stops when its user loses access.
 */
import { Readable } from 'node:stream';
import { toDownloadName, VmBackupDownloadSchema, VmBackupFileSchema } from '@quorate/core/api/vm-backup-files';
import { AppError } from '@quorate/core/errors/app-error';
import type { FastifyInstance, FastifyReply } from 'fastify';
import { downloadPurpose, VM_BACKUP_CONTENT_PATH } from '../../modules/vm-backups/file-restore-router';
import type { Actor } from '../../platform/rpc/actor';
import { checkAccess } from '../../platform/rpc/procedures';
import { checkProjectRole } from '../../platform/rpc/project-access';
import { getRequestOrigin } from '../http/authenticate';
import { onResponseClosed } from '../http/request-signal';
import { callTicketProcedure, type FileRouteDeps, MEDIA_TYPE, parseTicket, toFastifyPath } from './file-transfer';

const RESTORE_ACCESS = { access: 'operator', scope: 'vms', project: {} } as const;

export const addVmBackupContentRoute = (scope: FastifyInstance, deps: FileRouteDeps): void => {
  // Fastify would answer a HEAD request by reading the complete download.
  scope.get(toFastifyPath(VM_BACKUP_CONTENT_PATH), { exposeHeadRoute: false }, async (request, reply) => {
    const { services, file, project, requireHolder } = await authorize(deps, reply);
    const admission = services.budgets.enter(requireHolder(), 'transfers');
    const closed = new AbortController();
    onResponseClosed(reply, () => {
      admission?.leave();
      closed.abort(new AppError('CANCELLED', { message: 'the client disconnected' }));
    });
    admission?.enterProject(project);
    // Without KVM, the start of a session can take longer than a connection may be idle.
    const { socket } = request.raw;
    const idleTimeoutMs = socket.timeout ?? 0;
    socket.setTimeout(0);
    const { sizeBytes, content } = await services.vmBackupFiles
      .open(file, closed.signal)
      .finally(() => socket.setTimeout(idleTimeoutMs));
    const whileAllowed = async function* () {
      for await (const chunk of content) {
        requireHolder();
        yield chunk;
      }
    };
    const name = Buffer.from(toDownloadName(file.path, sizeBytes === null)).toString('hex');
    reply
      .type(sizeBytes === null ? 'application/x-tar' : MEDIA_TYPE)
      .header('content-disposition', `attachment; filename*=UTF-8''${name.replaceAll(/../g, '%$&')}`)
      .header('x-content-type-options', 'nosniff')
      .header('cache-control', 'no-store');
    if (sizeBytes !== null) reply.header('content-length', sizeBytes);
    // An error during streaming destroys the connection, so that a truncated download cannot look complete.
    return reply.send(Readable.from(whileAllowed(), { objectMode: false }));
  });
};

/** Authorizes a request and consumes its ticket. `requireHolder` throws once the ticket's holder has lost access. */
const authorize = async (deps: FileRouteDeps, reply: FastifyReply) => {
  const { request } = reply;
  const ctx = await deps.context(request);
  const query = request.query as { readonly ticket?: unknown; readonly path?: unknown };
  const input = { ...(request.params as object), path: query.path };
  const requestTicket = async (): Promise<string> => {
    const issued = await callTicketProcedure({ ctx, path: 'vmBackups.download', input }, reply);
    return parseTicket(VmBackupDownloadSchema.parse(issued).content);
  };
  const ticket = typeof query.ticket === 'string' ? query.ticket : await requestTicket();
  const { services } = ctx;
  if (services === null) throw new AppError('STARTING', { message: 'this replica is still starting' });
  const file = VmBackupFileSchema.safeParse(input).data;
  // Verify the ticket before reading from etcd, because unauthenticated clients can reach this point.
  const getHolder = file && services.authenticate.byTicket(ticket, downloadPurpose(file), getRequestOrigin(request));
  if (!file || !getHolder || !(await services.authenticate.markTicketUsed(ticket, ctx.closing)))
    throw new AppError('FORBIDDEN', {
      message: 'the ticket is not valid for this download, has expired, or was already used',
      hint: 'Start the download again.',
    });
  const { project } = await services.vmBackups.get(file.id, ctx.closing);
  const requireHolder = (): Actor => {
    const actor = getHolder();
    if (actor === null)
      throw new AppError('SESSION_EXPIRED', {
        message: 'the session or API token that started this download has expired or was revoked',
      });
    const error = checkAccess(actor, RESTORE_ACCESS) ?? checkProjectRole(actor, RESTORE_ACCESS, project);
    if (error !== null) throw error;
    return actor;
  };
  return { services, file, project, requireHolder };
};
