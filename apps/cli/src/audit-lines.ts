/** A copy of the audit log, line by line: checked while it passes, so that nothing of it is kept in memory. */
import { createHash } from 'node:crypto';
import { AuditEntrySchema, type VerifyAuditOutput } from '@quorate/core/api/audit';
import { createChainCheck } from '@quorate/core/audit/chain';
import { AppError } from '@quorate/core/errors/app-error';

/** A longer line is no entry of ours. */
const MAX_LINE_CHARS = 256 * 1024;

/** Reads chunks of text as lines, each one an entry, oldest first. */
export const createLinesCheck = () => {
  const check = createChainCheck((text) => createHash('sha256').update(text).digest('hex'), null);
  const decoder = new TextDecoder();
  let rest = '';
  let lineNumber = 0;
  const line = (text: string): void => {
    lineNumber += 1;
    if (text.trim() === '') return;
    const entry = AuditEntrySchema.strict().safeParse(jsonOf(text));
    if (entry.success) check.add(entry.data);
    else check.fail((check.report().lastSeq ?? 0) + 1, `line ${lineNumber} is not a valid audit log entry`);
  };
  const take = (text: string): void => {
    const lines = (rest + text).split('\n');
    rest = lines.pop() ?? '';
    if (rest.length > MAX_LINE_CHARS)
      throw new AppError('INVALID_INPUT', {
        message: 'the file is not an audit log export: a line exceeds the maximum entry size',
      });
    lines.forEach(line);
  };
  return {
    add: (chunk: Uint8Array): void => take(decoder.decode(chunk, { stream: true })),
    /** After the last chunk. */
    report: (): VerifyAuditOutput => {
      take(`${decoder.decode()}\n`);
      return check.report();
    },
  };
};

const jsonOf = (text: string): unknown => {
  try {
    return JSON.parse(text);
  } catch {
    return null;
  }
};

/** Throws AUDIT_CHAIN_INVALID with what is wrong. */
export const refuseBroken = (report: VerifyAuditOutput, what: string): void => {
  if (report.problem === null) return;
  throw new AppError('AUDIT_CHAIN_INVALID', {
    message: `${what} failed verification at entry ${report.problem.seq}: ${report.problem.message}`,
    data: { ...report },
  });
};
