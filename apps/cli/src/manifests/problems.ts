// Reports all problems of a set of manifests in one error, each as "file:line:column: field message".

import { AppError } from '@quorate/core/errors/app-error';
import { isErrorCode } from '@quorate/core/errors/codes';
import type { Problem } from '@quorate/core/manifests/parse';
import { formatFieldPath } from '@quorate/core/manifests/plan-review';
import { describeIssue } from '@quorate/core/text/validation';
import { sanitizeLine } from '@quorate/kit/terminal/sanitize-line';
import { count } from '../view/format';

type Summary = { readonly message: string; readonly hint: string };

const MAX_PRINTED_PROBLEMS = 100;

/** An error with a list of problems, which JSON output contains as `data.problems`. It has the first problem's code. */
export class ManifestError extends AppError {
  /** The lines to print before the error. */
  readonly details: string;

  /** @param summary - By default, the error says that nothing was changed. */
  constructor(problems: readonly Problem[], summary?: Summary) {
    const sorted = problems.toSorted(
      (a, b) => (a.file ?? '').localeCompare(b.file ?? '') || (a.line ?? 0) - (b.line ?? 0),
    );
    const code = sorted[0]?.code ?? '';
    super(isErrorCode(code) ? code : 'JOB_FAILED', {
      message: `the manifests have ${count(problems.length, 'problem')}, so nothing was changed`,
      hint: 'Correct the listed problems, and run the command again.',
      ...summary,
      data: { problems: sorted },
    });
    const omitted = sorted.length - MAX_PRINTED_PROBLEMS;
    const rest = omitted > 0 ? `Use -o json to list ${count(omitted, 'more problem')}.\n` : '';
    this.details = sorted.slice(0, MAX_PRINTED_PROBLEMS).map(formatProblem).join('') + rest;
  }
}

const formatProblem = ({ file, line, column, path = [], message, hint }: Problem): string => {
  const position = file === undefined ? '' : `${file}:${line}:${column}: `;
  const lines = [position + describeIssue(formatFieldPath(path), message), ...(hint ? [`  to fix: ${hint}`] : [])];
  return lines.map((text) => `${sanitizeLine(text)}\n`).join('');
};
