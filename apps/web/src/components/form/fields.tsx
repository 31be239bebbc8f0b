/** The input components of `ui/`, connected to a react-hook-form form. */
import type { ComponentProps, ReactNode } from 'react';
import { type Control, type FieldPath, type FieldValues, useController } from 'react-hook-form';
import { Checkbox } from '../../ui/checkbox';
import { type Segment, Segmented } from '../../ui/segmented';
import { SelectField, type SelectOption } from '../../ui/select-field';
import { Switch } from '../../ui/switch';
import { TextArea } from '../../ui/text-area';
import { TextField } from '../../ui/text-field';

/** Identifies one field of a form. */
export type FieldProps<Values extends FieldValues, Input> = {
  readonly control: Control<Values, unknown, Input>;
  readonly name: FieldPath<Values>;
};

type TextProps<Props> = Omit<Props, 'name' | 'value' | 'onValue' | 'error' | 'ref'> & {
  /** The `name` attribute of the element, which password managers use. */
  readonly inputName?: string;
  /** An error from outside the form, usually from the server. It is shown if the value passes validation. */
  readonly externalError?: string | null;
  /** Called after the user has changed the value. */
  readonly onValue?: (value: string) => void;
};

const useTextField = <Values extends FieldValues, Input, Props extends TextProps<unknown>>(
  props: FieldProps<Values, Input> & Props,
) => {
  const { control, name, inputName, externalError, onValue, ...rest } = props;
  const { field, fieldState } = useController({ control, name });
  return {
    ...rest,
    ref: field.ref,
    name: inputName,
    value: field.value as string,
    error: fieldState.error?.message ?? externalError ?? null,
    onBlur: field.onBlur,
    onValue: (value: string) => {
      field.onChange(value);
      onValue?.(value);
    },
  };
};

/** A single-line field whose value is a string. Screen readers announce its hint, or its error if it has one. */
export const FormText = <Values extends FieldValues, Input>(
  props: FieldProps<Values, Input> & TextProps<ComponentProps<typeof TextField>>,
) => <TextField {...useTextField<Values, Input, TextProps<ComponentProps<typeof TextField>>>(props)} />;

/** A multi-line field whose value is a string. */
export const FormTextArea = <Values extends FieldValues, Input>(
  props: FieldProps<Values, Input> & TextProps<ComponentProps<typeof TextArea>>,
) => <TextArea {...useTextField<Values, Input, TextProps<ComponentProps<typeof TextArea>>>(props)} />;

type SelectProps = {
  readonly label: string;
  readonly options: readonly SelectOption<string>[];
  readonly hint?: ReactNode;
  /** Called after the user has changed the value. */
  readonly onValue?: (value: string, previous: string) => void;
};

/** A drop-down list whose value is the value of one option. */
export const FormSelect = <Values extends FieldValues, Input>({
  control,
  name,
  onValue,
  ...rest
}: FieldProps<Values, Input> & SelectProps) => {
  const { field, fieldState } = useController({ control, name });
  const previous: string = field.value;
  const change = (value: string): void => {
    field.onChange(value);
    onValue?.(value, previous);
  };
  return (
    <>
      <SelectField {...rest} size="normal" value={previous} onValue={change} />
      <FieldError message={fieldState.error?.message} />
    </>
  );
};

type SegmentedProps = { readonly label: string; readonly segments: readonly Segment<string>[] };

/** A row of radio buttons whose value is the value of one segment. */
export const FormSegmented = <Values extends FieldValues, Input>({
  control,
  name,
  ...rest
}: FieldProps<Values, Input> & SegmentedProps) => {
  const { field } = useController({ control, name });
  return <Segmented<string> {...rest} value={field.value} onChange={field.onChange} />;
};

type LabelProps = { readonly children: ReactNode };

/** A checkbox whose value is a boolean. */
export const FormCheckbox = <Values extends FieldValues, Input>({
  control,
  name,
  children,
}: FieldProps<Values, Input> & LabelProps) => {
  const { field } = useController({ control, name });
  return (
    <Checkbox checked={field.value} onChange={field.onChange}>
      {children}
    </Checkbox>
  );
};

/** A switch whose value is a boolean. */
export const FormSwitch = <Values extends FieldValues, Input>({
  control,
  name,
  children,
}: FieldProps<Values, Input> & LabelProps) => {
  const { field } = useController({ control, name });
  return (
    <Switch checked={field.value} onChange={() => field.onChange(!field.value)}>
      {children}
    </Switch>
  );
};

type CheckboxListProps = {
  readonly options: readonly SelectOption<string>[];
  /** The options that are checked while the field's value is null. */
  readonly fallback?: readonly string[];
};

/** One checkbox for each option. The field's value is the list of the checked options' values. */
export const FormCheckboxList = <Values extends FieldValues, Input>({
  control,
  name,
  options,
  fallback = [],
}: FieldProps<Values, Input> & CheckboxListProps) => {
  const { field, fieldState } = useController({ control, name });
  const checked: readonly string[] = field.value ?? fallback;
  const toggle = (value: string, isChecked: boolean): void =>
    field.onChange(isChecked ? [...checked, value] : checked.filter((other) => other !== value));
  return (
    <>
      {options.map(({ value, label }) => (
        <Checkbox key={value} checked={checked.includes(value)} onChange={(isChecked) => toggle(value, isChecked)}>
          {label}
        </Checkbox>
      ))}
      <FieldError message={fieldState.error?.message} />
    </>
  );
};

/** Shows an error that has no text field to appear under. */
export const FieldError = ({ message }: { readonly message: string | undefined }) =>
  message !== undefined && (
    <p role="alert" className="col-span-full text-xs text-critical">
      {message}
    </p>
  );
