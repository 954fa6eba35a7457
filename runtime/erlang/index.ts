/** `quorate/erlang`: terms that have no JavaScript equivalent. They only matter in messages to and from BEAM nodes. */
export { BitString, ExportFun, float, Float, Fun, ImproperList, isStruct, Port, struct } from '../term/opaque.ts';
