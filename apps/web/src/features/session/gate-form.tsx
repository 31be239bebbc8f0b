import type { FieldValues } from 'react-hook-form';
import { Form, type FormProps } from '../../components/form/form';

/** The form inside a `GateScreen`. */
export const GateForm = <Values extends FieldValues, Input>(props: FormProps<Values, Input>) => (
  <Form {...props} className="flex flex-col gap-4 rounded-xl border border-line bg-surface p-5 shadow-panel" />
);
