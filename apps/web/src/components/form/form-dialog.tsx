import { type ReactNode, useId } from 'react';
import type { FieldValues, UseFormReturn } from 'react-hook-form';
import type { ApiFailure } from '../../lib/api-failure';
import { useProject } from '../../lib/project-context';
import { ActionDialog, type ActionProps } from '../action-dialog';
import { ComputeFailure } from '../compute-components';
import { useRuleDisabledReason } from '../page-context';
import { Form } from './form';
import { TakenNameContext, useTakenName } from './name-field';

type FormDialogProps<Values extends FieldValues, Input> = ActionProps & {
  readonly form: UseFormReturn<Values, unknown, Input>;
  readonly isDanger?: boolean;
  readonly mutation: { readonly isPending: boolean; readonly failure: ApiFailure | null };
  /** The title of the error message: "Failed to create the VM". */
  readonly errorTitle: string;
  readonly onSubmit: (input: Input) => void;
  /** Content below the form. A nested dialog belongs here, because its submit event would also submit this form. */
  readonly afterForm?: ReactNode;
};

/**
 * A dialog that contains one form, submits it as one change, and shows the server's error below the fields, or at the
 * `NameField` if the name is taken. The default `rule` is `developer`.
 */
export const FormDialog = <Values extends FieldValues, Input>({
  form,
  isDanger,
  rule = 'developer',
  disabledReason = null,
  mutation: { isPending, failure },
  errorTitle,
  onSubmit,
  afterForm,
  children,
  ...dialog
}: FormDialogProps<Values, Input>) => {
  const formId = useId();
  const { takenName, otherFailure } = useTakenName(failure);
  const reason = useRuleDisabledReason(rule, useProject()) ?? disabledReason;
  return (
    <ActionDialog
      sticky
      {...dialog}
      variant={isDanger ? 'danger' : 'primary'}
      disabledReason={reason}
      busy={isPending}
      action={{ formId }}
    >
      <Form
        form={form}
        id={formId}
        className="flex flex-col gap-3"
        isBlocked={reason !== null || isPending}
        onSubmit={onSubmit}
      >
        <TakenNameContext value={takenName}>{children}</TakenNameContext>
      </Form>
      {afterForm}
      {otherFailure && (
        <div ref={scrollIntoView}>
          <ComputeFailure failure={otherFailure} errorTitle={errorTitle} />
        </div>
      )}
    </ActionDialog>
  );
};

const scrollIntoView = (element: HTMLElement | null): void => element?.scrollIntoView({ block: 'nearest' });
