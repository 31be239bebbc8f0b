import type { FieldValues } from 'react-hook-form';
import { Form, type FormProps } from '../../components/form/form';

/** A form styled as the card of a `GateScreen`, the layout of the sign-in and setup screens. */
export const GateForm = <Values extends FieldValues, Input>(props: FormProps<Values, Input>) => (
  <Form {...props} className="flex flex-col gap-4 rounded-xl border border-line bg-surface p-5 shadow-panel" />
);
