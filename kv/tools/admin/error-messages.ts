/** The errors of an operator's input, in the format of runtime/error-messages.ts. */
import { errorFactory, type ErrorFactory } from '../../../runtime/internal.ts';

export const ADMIN_ERRORS = {
  json_invalid: ['badarg', 'The value is not valid JSON: <why>. In a shell, put single quotes around it.'],
  state_not_object: ['badarg', 'The new state must be an object, like the stored one. Give the whole state.'],
  json_number_too_large: [
    'badarg',
    'A number above 2^53 would be rounded. Write {"$bigint":"DIGITS"}, {"$number":"DIGITS"}, or a string in double quotes.',
  ],
} as const;

export const adminError: ErrorFactory<typeof ADMIN_ERRORS> = errorFactory(ADMIN_ERRORS);
