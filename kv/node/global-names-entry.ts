/** The first module of every worker thread. It makes the store the registry of that thread's `{ global }` names. */
import { installGlobalNames } from '../coordination/global-names.ts';

installGlobalNames();
