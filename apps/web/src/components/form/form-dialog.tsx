'use client';

import type { AccessRule } from '@quorate/core/access/role';
import type { LucideIcon } from 'lucide-react';
import { type ReactNode, useId } from 'react';
import type { FieldValues, UseFormReturn } from 'react-hook-form';
import type { ApiFailure } from '../../lib/api-failure';
import { useProject } from '../../lib/project-context';
import { Button } from '../../ui/button';
import { Dialog } from '../../ui/dialog';
import { ComputeFailure } from '../compute-components';
import { usePageContext } from '../page-context';
import { type FieldProps, FormText } from './fields';
import { Form } from './form';

type FormDialogProps<Values extends FieldValues, Input> = {
  readonly form: UseFormReturn<Values, unknown, Input>;
  readonly title: string;
  readonly description?: string;
  readonly verb: string;
  readonly icon: LucideIcon;
  readonly isDanger?: boolean;
  /** The role that is required to submit the form. The default is developer in the current project. */
  readonly rule?: AccessRule | 'developer';
  /** Why the form cannot be submitted yet, or null if it can. */
  readonly incompleteReason?: string | null;
  readonly mutation: { readonly isPending: boolean; readonly failure: ApiFailure | null };
  /** The title of the error message: "Failed to create the VM". */
  readonly errorTitle: string;
  readonly onSubmit: (input: Input) => void;
  readonly onClose: () => void;
  readonly children: ReactNode;
};

/** A dialog that contains one form, submits it as one change, and shows the server's error below the fields. */
export const FormDialog = <Values extends FieldValues, Input>({
  form,
  title,
  description,
  verb,
  icon,
  isDanger,
  rule = 'developer',
  incompleteReason = null,
  mutation,
  errorTitle,
  onSubmit,
  onClose,
  children,
}: FormDialogProps<Values, Input>) => {
  const formId = useId();
  const disabledReason = usePageContext().disabledReasonFor(rule, useProject() ?? undefined) ?? incompleteReason;
  const footer = (
    <>
      <Button onClick={onClose}>Cancel</Button>
      <Button
        variant={isDanger ? 'danger' : 'primary'}
        type="submit"
        form={formId}
        icon={icon}
        disabledReason={disabledReason}
        busy={mutation.isPending}
      >
        {verb}
      </Button>
    </>
  );
  return (
    <Dialog open sticky onClose={onClose} title={title} description={description} footer={footer}>
      <Form
        form={form}
        id={formId}
        className="flex flex-col gap-3"
        isBlocked={disabledReason !== null || mutation.isPending}
        onSubmit={onSubmit}
      >
        {children}
      </Form>
      {mutation.failure && (
        <div ref={scrollIntoView}>
          <ComputeFailure failure={mutation.failure} errorTitle={errorTitle} />
        </div>
      )}
    </Dialog>
  );
};

const scrollIntoView = (element: HTMLElement | null): void => element?.scrollIntoView({ block: 'nearest' });

/** The name of a VM, a storage pool, a network or a snapshot. */
export const NameField = <Values extends FieldValues, Input>(
  props: FieldProps<Values, Input> & { readonly label?: string },
) => (
  <FormText
    label="Name"
    mono
    required
    autoComplete="off"
    autoCapitalize="none"
    spellCheck={false}
    hint="Use up to 40 lowercase letters, digits and hyphens. Start with a letter and do not end with a hyphen."
    {...props}
  />
);
