/** Fills in dashboard forms from a table, submits them to a real replica, and waits for the operations they start. */

import { expect, type Locator, type Page, test } from '@playwright/test';
import { VmChangeProgressSchema } from '@quorate/core/api/vms';
import * as z from 'zod';
import type { Replica } from '../harness/replica';
import { waitForJob } from '../harness/vm-requests';
import { StopWaitingError, waitFor } from '../harness/wait-for';
import { selectAction } from './action-menu';

/** The text or option for each field, or the file for a file field, by exact label. */
type Fields = Readonly<Record<string, string | { name: string; mimeType: string; buffer: Buffer }>>;

export type FormCase = {
  /** The form's directory in `apps/web/src` and its component, such as `vms/CloneDialog`. */
  readonly form: string;
  /** Creates the resources that the form needs. Returns the fields whose values are known only afterward, if any. */
  readonly prepare?: (replica: Replica) => Promise<Fields | undefined>;
  readonly path: string;
  /** Opens the form. Omit it if the page shows the form. */
  readonly open?: (page: Page) => Promise<void>;
  /** True if the form is part of the page, and not in a dialog. */
  readonly isInline?: boolean;
  readonly fields?: Fields;
  /** Completes further steps of the form, after `fields` were filled in. */
  readonly beforeSubmit?: (form: Locator) => Promise<void>;
  /** The name of the submit button. */
  readonly submit: string;
  /** The procedure that must respond successfully, such as `vms.clone`. */
  readonly procedure: string;
  /** The text that confirms the success of a form that stays open. Other forms must close. */
  readonly confirmation?: string | RegExp;
};

const ACTION_TIMEOUT_MS = 20_000;
const OPERATION_TIMEOUT_MS = 90_000;
const LONG_POLL_MS = 2_000;

const ResponseSchema = z.object({ result: z.object({ data: z.unknown().optional() }) });
const JobOutputSchema = z.object({ jobId: z.string() });
const VmChangeOutputSchema = z.object({ name: z.string(), generation: z.number() });

/** Returns an `open` step that clicks the first button with this name. */
export const byButton = (name: string | RegExp) => (page: Page) =>
  page.getByRole('button', { name, exact: true }).first().click();

/** Returns an `open` step that selects an action in the menu of the item `name`. */
export const byMenu = (name: string | RegExp, action: string) => (page: Page) => selectAction(page, name, action);

/** Waits until the job or the VM change in a procedure's output has succeeded. Throws if it fails. */
const waitForOperation = async (replica: Replica, output: unknown): Promise<void> => {
  const job = JobOutputSchema.safeParse(output).data;
  if (job !== undefined) await waitForJob(replica, job.jobId, OPERATION_TIMEOUT_MS);
  const change = VmChangeOutputSchema.safeParse(output).data;
  if (change === undefined) return;
  const isApplied = async (): Promise<boolean> => {
    const progress = VmChangeProgressSchema.parse(await replica.query('vms.wait', { ...change, waitMs: LONG_POLL_MS }));
    if (progress.state === 'applied') return true;
    throw progress.state === 'pending' ? new Error(progress.message) : new StopWaitingError(JSON.stringify(progress));
  };
  await waitFor(isApplied, { timeoutMs: OPERATION_TIMEOUT_MS, description: `the change of VM ${change.name}` });
};

/** Calls a mutation through the admin socket, and waits for the operation that it starts, if any. */
export const mutateAndWait = async (replica: Replica, procedure: string, input: object): Promise<undefined> => {
  await waitForOperation(replica, await replica.mutate(procedure, input));
};

const fillIn = async (form: Locator, fields: Fields): Promise<void> => {
  for (const [label, value] of Object.entries(fields)) {
    const field = form.getByLabel(label, { exact: true });
    if (typeof value !== 'string') await field.setInputFiles(value);
    else if (await field.evaluate(({ tagName }) => tagName === 'SELECT')) await field.selectOption(value);
    else await field.fill(value);
  }
};

const submitForm = async (page: Page, replica: Replica, entry: FormCase): Promise<void> => {
  const preparedFields = await entry.prepare?.(replica);
  // Loading the page again discards whatever the previous form has left open.
  await page.goto(replica.publicUrl + entry.path);
  await entry.open?.(page);
  const form = entry.isInline ? page.locator('body') : page.getByRole('dialog').or(page.getByRole('alertdialog'));
  await fillIn(form, { ...entry.fields, ...preparedFields });
  await entry.beforeSubmit?.(form);

  const button = form.getByRole('button', { name: entry.submit, exact: true });
  const [response] = await Promise.all([
    page.waitForResponse((candidate) => new URL(candidate.url()).pathname === `/trpc/${entry.procedure}`, {
      timeout: 2 * ACTION_TIMEOUT_MS,
    }),
    button.click(),
  ]);
  const body = await response.text();
  if (!response.ok()) throw new Error(`${entry.procedure} returned status ${response.status()}: ${body}`);
  await waitForOperation(replica, ResponseSchema.parse(JSON.parse(body)).result.data);
  if (entry.confirmation === undefined) await expect(button).toBeHidden();
  else await expect(form.getByText(entry.confirmation)).toBeVisible();
};

/**
 * Submits each form in order. A failure does not stop the remaining forms: the test fails at its end, with the error
 * and the text of the open dialog for each form that failed.
 */
export const submitForms = async (page: Page, replica: Replica, entries: readonly FormCase[]): Promise<void> => {
  page.setDefaultTimeout(ACTION_TIMEOUT_MS);
  for (const entry of entries) {
    const title = `${entry.form} ${entry.procedure}`;
    await test.step(title, async () => {
      try {
        await submitForm(page, replica, entry);
      } catch (error) {
        const shown = await page.locator('[role=dialog], [role=alertdialog], [role=alert]').allInnerTexts();
        expect.soft(false, [`${title}: ${String(error)}`, ...shown].join('\n')).toBe(true);
      }
    });
  }
};
